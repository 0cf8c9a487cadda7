//! CPU time and memory at a usual size and at ten times that (docs/performance.md). It fails if a task then costs more than twelve
//! times as much, or if the larger node needs more than 256 MiB to start.
//!
//! Argument: the path of `tandem-server`.

#[allow(dead_code, reason = "large_data uses the rest")]
#[path = "large_data/load.rs"]
mod load;
#[allow(dead_code, reason = "large_data uses the rest")]
#[path = "large_data/node.rs"]
mod node;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tandem_benches::standalone::Standalone;
use tandem_client::grpc::{GrpcClient, Message};
use tandem_database::sql;

use self::load::for_each;
use self::node::{Client, Node, Server, cpu_time};

const FACTOR: usize = 10;
/// The sizes take turns, because the CPU time of one sample varies by a third on a shared host.
const ROUNDS: usize = 5;
const RATIO_MAX: f64 = 12.0;
const START_MIB_MAX: f64 = 256.0;
/// The usual size. All users have one role, with all permissions.
const NAMESPACES: usize = 100;
const CONFIGS: usize = 2_000;
const GRAY_RELEASES: usize = 200;
const USERS: usize = 1_000;
const PERMISSIONS: usize = 100;
const REPLICAS: usize = 100;
/// A task is repeated until it has taken this much CPU time, which the kernel counts in steps of 10 ms.
const SAMPLE: Duration = Duration::from_millis(500);
/// Time for the work that follows a response.
const AFTERMATH: Duration = Duration::from_millis(1_500);
const START_MEMORY: &str = "start, MiB at most";
const AUTHENTICATION: [&str; 3] = [
    "-Dnacos.core.auth.enabled=true",
    "-Dtandem.auth.allow=default-password",
    "-Dnacos.core.auth.default.token.secret.key=YS1rZXktZm9yLXRoaXMtYmVuY2gtYWxvbmUtYW5kLW5vLW1vcmU=",
];

type Figures = Vec<(&'static str, f64)>;

/// Writes a home with users and permissions, by SQL: the API would hash a password for each. All have the password `nacos`.
fn write_users(home: &Path, scale: usize) -> Result<()> {
    let standalone = Standalone::start()?;
    let numbers = |count: usize| {
        format!(
            "(WITH RECURSIVE up(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM up LIMIT {}) SELECT n FROM up)",
            count * scale
        )
    };
    let statements = [
        format!(
            "INSERT INTO users SELECT 'u' || n, password, 1 FROM {}, users WHERE username = 'nacos'",
            numbers(USERS)
        ),
        format!("INSERT INTO roles SELECT 'u' || n, 'staff' FROM {}", numbers(USERS)),
        format!(
            "INSERT INTO permissions SELECT 'staff', 'n' || n || ':G:config/c*0', 'rw' FROM {}",
            numbers(PERMISSIONS)
        ),
    ];
    standalone.runtime.block_on(standalone.node.database()?.write(statements.map(sql).into()))?;
    standalone.runtime.block_on(standalone.node.stop());
    ensure!(Command::new("cp").arg("-r").arg(&standalone.node.settings.home).arg(home).status()?.success(), "no copy");
    Ok(())
}

fn log_in(client: &mut Client, user: &str) -> Result<String> {
    let login: Value =
        serde_json::from_str(&client.call("POST /v1/auth/login", &format!("username={user}&password=nacos"))?)?;
    Ok(format!("accessToken={}", login["accessToken"].as_str().context("no token")?))
}

fn fill(nodes: &[Node], scale: usize) -> Result<()> {
    let admin = log_in(&mut Client::new(nodes[0].port), "nacos")?;
    for_each(nodes, NAMESPACES * scale, |client, number| {
        client
            .call("POST /v1/console/namespaces", &format!("{admin}&customNamespaceId=n{number}&namespaceName=n"))
            .map(drop)
    })?;
    for_each(nodes, CONFIGS * scale, |client, number| {
        let (namespace, content) = (number % (NAMESPACES * scale), "key%3Dvalue%0A".repeat(100));
        let config = format!("{admin}&dataId=c{number}&content={content}");
        client.call("POST /v1/cs/configs", &format!("{config}&group=G&tenant=n{namespace}"))?;
        if number < GRAY_RELEASES * scale {
            let rule = "grayName=east&grayRuleExp=zone%3Deast";
            client.call(
                "POST /v3/admin/cs/config/gray",
                &format!("{config}&groupName=G&namespaceId=n{namespace}&{rule}"),
            )?;
        }
        Ok(())
    })
}

/// The CPU time that the nodes take for one run of a task, ms.
fn cost(nodes: &[Node], mut task: impl FnMut(usize) -> Result<()>) -> Result<f64> {
    let (before, mut runs) = (cpu_time(nodes)?, 0);
    while cpu_time(nodes)? - before < SAMPLE {
        task(runs)?;
        runs += 1;
    }
    std::thread::sleep(AFTERMATH);
    Ok((cpu_time(nodes)? - before).as_secs_f64() * 1e3 / runs as f64)
}

fn stored_data(program: &Path, home: &[PathBuf], scale: usize) -> Result<Figures> {
    write_users(&home[0], scale)?;
    let server = Server { program, flags: &AUTHENTICATION.map(str::to_owned) };
    fill(&server.cluster(home, 26_700)?, scale)?;
    let (mut starts, mut spent, mut peak_mib) = (0, Duration::ZERO, 0);
    let nodes = loop {
        let nodes = server.cluster(home, 26_700)?;
        log_in(&mut Client::new(nodes[0].port), "u0")?;
        (starts, spent, peak_mib) = (starts + 1, spent + cpu_time(&nodes)?, peak_mib.max(nodes[0].peak_mib()?));
        if spent >= SAMPLE {
            break nodes;
        }
    };
    let mut client = Client::new(nodes[0].port);
    let (admin, user) = (log_in(&mut client, "nacos")?, log_in(&mut client, "u0")?);
    let mut figures =
        vec![("start, ms", spent.as_secs_f64() * 1e3 / f64::from(starts)), (START_MEMORY, peak_mib as f64)];
    let page = "pageNo=1&pageSize=100";
    // `{n}` is the number of the run, and the response must have the last text.
    for (what, line, form, shown) in [
        ("list namespaces, ms", format!("GET /v1/console/namespaces?{admin}"), String::new(), r#""configCount":20,"#),
        (
            "list them as a user, ms",
            format!("GET /v1/console/namespaces?{user}"),
            String::new(),
            r#""configCount":20,"#,
        ),
        (
            "list configurations, ms",
            format!("GET /v1/cs/configs?search=blur&dataId=&group=&tenant=n0&{page}&{user}"),
            String::new(),
            "c0",
        ),
        ("list users, ms", format!("GET /v1/auth/users?search=accurate&{page}&{admin}"), String::new(), "u1"),
        (
            "list permissions, ms",
            format!("GET /v1/auth/permissions?search=accurate&{page}&{admin}"),
            String::new(),
            "staff",
        ),
        ("log in, ms", "POST /v1/auth/login".to_owned(), "username=u{n}&password=nacos".to_owned(), "accessToken"),
        (
            "publish, ms",
            "POST /v1/cs/configs".to_owned(),
            format!("{user}&tenant=n0&group=G&dataId=c0&content={{n}}"),
            "true",
        ),
        (
            "grant a permission, ms",
            "POST /v1/auth/permissions".to_owned(),
            format!("{admin}&role=staff&resource=x{{n}}:*:*&action=r"),
            "ok",
        ),
        ("delete a user, ms", format!("DELETE /v1/auth/users?{admin}&username=u{{n}}"), String::new(), "ok"),
    ] {
        let call = |run: usize| {
            let [line, form] = [&line, &form].map(|text| text.replace("{n}", &run.to_string()));
            ensure!(client.call(&line, &form)?.contains(shown), "{what}: the response lacks {shown}");
            Ok(())
        };
        figures.push((what, cost(&nodes, call)?));
    }
    figures.push(("all these tasks, MiB at most", nodes[0].peak_mib()? as f64));
    Ok(figures)
}

/// Connections at three nodes that all register one address.
fn replicas(program: &Path, homes: &[PathBuf], scale: usize) -> Result<Figures> {
    let nodes = Server { program, flags: &["-Dtandem.grpc=true".to_owned()] }.cluster(homes, 26_700)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let register = |number: usize, service: usize| {
        runtime.block_on(async {
            let (client, stream) =
                GrpcClient::connect(&format!("127.0.0.1:{}", nodes[number % nodes.len()].port), true).await?;
            let instance = json!({"ip": "10.0.0.1", "port": 80});
            let request =
                json!({"serviceName": format!("s{service}"), "type": "registerInstance", "instance": instance});
            ensure!(!client.ask(&Message::new("InstanceRequest", request.to_string())).await?.is_refusal(), "refused");
            Ok((client, stream))
        })
    };
    let (mut connected, mut service) = (Vec::new(), 0);
    let all = cost(&nodes, |run| {
        service = run;
        connected = (0..REPLICAS * scale).map(|number| register(number, service)).collect::<Result<_>>()?;
        Ok(())
    })?;
    let one = cost(&nodes, |run| register(run, service).map(|next| connected[run % (REPLICAS * scale)] = next))?;
    let peak_mib = nodes[0].peak_mib()? as f64;
    Ok(vec![("register all replicas, ms", all), ("replace one replica, ms", one), ("replicas, MiB at most", peak_mib)])
}

fn measure(program: &Path, scale: usize) -> Result<Figures> {
    let folder = tempfile::tempdir()?;
    let homes = ["single", "first", "second", "third"].map(|name| folder.path().join(name));
    Ok([stored_data(program, &homes[..1], scale)?, replicas(program, &homes[1..], scale)?].concat())
}

/// One figure of all rounds, from the least to the greatest.
fn sorted(rounds: &[Figures], figure: usize) -> Vec<f64> {
    let mut values: Vec<f64> = rounds.iter().map(|figures| figures[figure].1).collect();
    values.sort_by(f64::total_cmp);
    values
}

fn main() -> Result<()> {
    let Some(program) = std::env::args().skip(1).find(|word| word != "--bench") else {
        println!("growth is not run: it needs the path of tandem-server as an argument");
        return Ok(());
    };
    let round = |_| Ok((measure(Path::new(&program), 1)?, measure(Path::new(&program), FACTOR)?));
    let (usual, large): (Vec<Figures>, Vec<Figures>) = (0..ROUNDS).map(round).collect::<Result<_>>()?;
    println!("{:<30}{:>10}{:>12}{:>8}", "median", "usual", "ten times", "ratio");
    let mut missed = Vec::new();
    for (figure, &(what, _)) in usual[0].iter().enumerate() {
        let greatest = sorted(&large, figure)[ROUNDS - 1];
        let [usual, large] = [&usual, &large].map(|rounds| sorted(rounds, figure)[ROUNDS / 2]);
        println!("{what:<30}{usual:>10.2}{large:>12.2}{:>8.1}", large / usual);
        if large / usual > RATIO_MAX || what == START_MEMORY && greatest > START_MIB_MAX {
            missed.push(what);
        }
    }
    ensure!(missed.is_empty(), "too costly: {}", missed.join("; "));
    Ok(())
}
