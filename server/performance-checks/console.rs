//! Every page of the console at one node with 20,000 configurations (250 MiB) and 100,000 instances, all in one namespace
//! (docs/console.md). It fails if any response takes more than 200 ms, or lacks what the page must show.
//!
//! Arguments: the path of `tandem-server`, then optionally the number of configurations. There are five times as many
//! instances: a tenth of them in one service, the others in services of ten.

#[path = "large_data/load.rs"]
mod load;
#[allow(dead_code, reason = "large_data uses the rest")]
#[path = "large_data/node.rs"]
mod node;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use self::load::{content, for_each};
use self::node::{Client, Node, Server};

const LIMIT: Duration = Duration::from_millis(200);
const REQUESTS: usize = 20;
const NAMESPACES: usize = 50;
/// Instances need no heartbeats for a day.
const METADATA: &str = "zone%3Deast,preserved.heart.beat.timeout%3D86400000,preserved.ip.delete.timeout%3D86400000";

fn fill(nodes: &[Node], size: usize) -> Result<()> {
    for_each(nodes, NAMESPACES, |client, number| {
        client.call("POST /v1/console/namespaces", &format!("customNamespaceId=n{number}&namespaceName=n")).map(drop)
    })?;
    // The first entry of the history belongs to the first configuration.
    Client::new(nodes[0].port).call("POST /v1/cs/configs", "dataId=c0&group=G&content=first")?;
    // The last hundred are further versions of the first configuration.
    for_each(nodes, size + 100, |client, number| {
        let name = if number < size { number } else { 0 };
        client.call("POST /v1/cs/configs", &format!("dataId=c{name}&group=G&content={}", content(number))).map(drop)
    })?;
    for_each(nodes, size * 5, |client, number| {
        let service = if number < size / 2 { "large".to_owned() } else { format!("s{}", number / 10) };
        let ip = format!("10.{}.{}.{}", number >> 16, number >> 8 & 255, number & 255);
        client
            .call("POST /v1/ns/instance", &format!("serviceName={service}&ip={ip}&port=80&metadata={METADATA}"))
            .map(drop)
    })
}

/// Each request, its form, and a text of its response.
fn pages(size: usize) -> Vec<(String, String, String)> {
    let (config, service) = ("group=G&dataId=c0", "service=DEFAULT_GROUP@@large");
    let total = |count: usize| format!(r#"id="total">{count}<"#);
    let services = 1 + size * 5 / 10 - size / 20;
    let views = [
        (String::new(), total(size)),
        (format!("configs?page={}", size.div_ceil(50)), total(size)),
        (format!("configs?q=C{}", size - 1), total(1)),
        (format!("configs?text={}", &content(size - 1)[16..48]), format!(">c{}<", size - 1)),
        ("configs?text=0123456789abcdef0123".to_owned(), total(0)),
        (format!("config?{config}"), r#"id="content""#.to_owned()),
        (format!("edit?{config}"), "<textarea".to_owned()),
        (format!("history?{config}&version=1"), total(102)),
        (format!("listeners?{config}"), total(0)),
        ("import".to_owned(), r#"type="file""#.to_owned()),
        ("clone".to_owned(), r#"name="to""#.to_owned()),
        ("services".to_owned(), total(services)),
        ("services?q=LARGE".to_owned(), total(1)),
        ("services?troubled=on".to_owned(), total(0)),
        (format!("service?{service}"), total(size / 2)),
        (format!("service?{service}&q=zone%3Deast"), total(size / 2)),
        (format!("subscribers?{service}"), total(0)),
        ("namespaces".to_owned(), total(NAMESPACES + 1)),
        ("users".to_owned(), total(1)),
        ("roles".to_owned(), total(1)),
        ("permissions".to_owned(), total(0)),
        ("cluster".to_owned(), "<polyline".to_owned()),
        ("clients".to_owned(), total(0)),
        ("login".to_owned(), "login_name".to_owned()),
        ("password".to_owned(), "login_name".to_owned()),
    ];
    let review =
        (format!("POST /console/edit?{config}"), format!("do=review&content={}", content(1)), "diff".to_owned());
    views.map(|(url, text)| (format!("GET /console/{url}"), String::new(), text)).into_iter().chain([review]).collect()
}

fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).filter(|word| word != "--bench").collect();
    let Some(program) = words.first() else {
        println!("console is not run: it needs the path of tandem-server as an argument");
        return Ok(());
    };
    let size = words.get(1).map_or(Ok(20_000), |word| word.parse()).context("the size is no number")?;
    ensure!(size % 20 == 0 && (20..=1_000_000).contains(&size), "the size must be a multiple of 20, up to 1,000,000");
    let home = tempfile::tempdir()?;
    let nodes = Server { program: Path::new(program), flags: &[] }.cluster(&[home.path().to_owned()], 26_700)?;
    fill(&nodes, size)?;
    println!("{size} configurations and {} instances; median and maximum of {REQUESTS} requests", size * 5);
    let (mut client, mut slowest) = (Client::new(nodes[0].port), Duration::ZERO);
    for (line, form, text) in pages(size) {
        let mut times = Vec::new();
        for _ in 0..REQUESTS {
            let begun = Instant::now();
            let page = client.call(&line, &form)?;
            times.push(begun.elapsed());
            ensure!(page.contains(&text), "{line} lacks {text}");
        }
        times.sort();
        slowest = slowest.max(times[REQUESTS - 1]);
        println!("{:>9.1?} {:>9.1?}  {line}", times[REQUESTS / 2], times[REQUESTS - 1]);
    }
    ensure!(slowest <= LIMIT, "the slowest response took {slowest:.1?}, more than {LIMIT:?}");
    println!("every response within {LIMIT:?}; the slowest took {slowest:.1?}");
    Ok(())
}
