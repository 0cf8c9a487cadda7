//! `tandem-server`: starts a node with its settings, and stops it.
//!
//! # Order at SIGTERM
//! 1. [`Node::leave`]: the node turns unready, and hands its services and the Raft leadership over. It goes on serving
//!    for `tandem.shutdown-delay-secs`. A second signal ends this step, and a node that has failed skips it.
//! 2. [`grpc::server`](grpc) asks its clients to connect to other nodes. Then [`http::server`](server) closes its port.
//!    Open requests may finish within their `DRAIN_MAX`.
//! 3. [`Node::resign`] sends the last changes, and [`Node::stop`] stops the background tasks within its `STOP_MAX`.
//! 4. The process ends: with 0, or with 1 when a background task had failed. A node that stopped in order to mend its
//!    persistent data, or to become another kind of member, starts again in the same process.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::FutureExt as _;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tandem_admin::{CommandLine, probe};
use tandem_common::listener;
use tandem_common::telemetry::{logs, metrics};
use tandem_grpc::server as grpc;
use tandem_http_api::server;
use tandem_nacos2::comparison::profile::Position;
use tandem_nacos2::survey::Cluster;
use tandem_nacos2::{comparison, finish};
use tandem_node::Node;
use tandem_node::home::last_start::LastStart;
use tandem_node::istio::Istio;
use tandem_node::reload::Watch;
use tandem_node::start::{Admitted, Start};
use tandem_node::tls::grpc::Tls;
use tandem_node::tls::https::Https;
use tandem_settings::Settings;
use tandem_settings::flags::{Flags, settings_help};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Exit code of a node that could not start, and of a command that could not do its work.
const EXIT_NOT_STARTED: u8 = 2;

/// Exit code of a node that had to stop while it ran.
const EXIT_FAILED: u8 = 1;

/// Exit code of `--health` for a node that does not serve. Docker reserves all codes except 0 and 1.
const EXIT_UNHEALTHY: u8 = 1;

/// Pause before a node starts again by itself, so that a cause that lasts does not keep the machine busy.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// Settings of glibc's allocator, bytes.
const MALLOC_SETTINGS: [(&str, &str); 2] = [
    // Blocks of this size return to the system once they are freed. Otherwise glibc keeps up to 200 MiB after large lists.
    ("MALLOC_MMAP_THRESHOLD_", "1048576"),
    // This much free memory stays. With the default of 128 KiB, every long list would be written into fresh pages.
    ("MALLOC_TRIM_THRESHOLD_", "2097152"),
];

fn main() -> ExitCode {
    let CommandLine { flags, help_settings, command } = tandem_cli::parse_or_exit(std::env::args_os());
    if help_settings {
        // A reader that has gone, as in `| head`, is no error.
        let _ = writeln!(std::io::stdout(), "{}", settings_help());
        return ExitCode::SUCCESS;
    }
    // Names or values that are not text are not meant for this program.
    let environment: BTreeMap<_, _> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    let (done, failure) = if let Some(command) = command {
        tandem_cli::end_with_the_reader();
        (command.run(environment), EXIT_NOT_STARTED)
    } else if flags.health {
        (probe::ask_own_node(&flags, environment).map(|()| ExitCode::SUCCESS), EXIT_UNHEALTHY)
    } else {
        (start(&flags, environment), EXIT_NOT_STARTED)
    };
    match done {
        Ok(code) => code,
        Err(error) => {
            eprintln!("tandem-server: {error:#}");
            ExitCode::from(failure)
        }
    }
}

fn start(flags: &Flags, environment: BTreeMap<String, String>) -> anyhow::Result<ExitCode> {
    apply_malloc_settings();
    let early = tokio::runtime::Builder::new_current_thread().enable_all().build().context("no runtime")?;
    let written = Settings::load(flags, environment.clone())?;
    logs::start(&written.log);
    early.block_on(finish::before_start(&written))?;
    let mut start = early.block_on(Start::survey(flags, environment))?;
    let admitted = start.admit()?;
    let differences = early.block_on(start.differences(&admitted.settings))?;
    comparison::admit(&differences)?;
    start.remember(&admitted)?;
    early.shutdown_background();
    let Admitted { settings, watch, .. } = admitted;
    let caveats = start.cluster().map(Cluster::caveats).unwrap_or_default();
    let warnings = differences.iter().map(|difference| &difference.text).chain(&start.advice).chain(&caveats);
    warnings.for_each(|warning| tracing::warn!("{warning}"));
    tandem_settings::log_notes(&settings.notes);
    if settings.prometheus {
        metrics::start();
    }
    raise_open_files(settings.limits.connections.all);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().context("no runtime")?;
    runtime.block_on(run(settings, watch, start.position))
}

/// Executes this program again in the same process with [`MALLOC_SETTINGS`], which glibc reads only then.
fn apply_malloc_settings() {
    let missing: Vec<_> = MALLOC_SETTINGS.into_iter().filter(|(name, _)| std::env::var_os(name).is_none()).collect();
    if cfg!(target_env = "gnu") && !missing.is_empty() {
        // The node can do without.
        let _ = execute_again(missing);
    }
}

/// Replaces this process by a new start of the program, with more variables. Returns only if that fails.
fn execute_again(variables: Vec<(&str, &str)>) -> std::io::Error {
    match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).envs(variables).exec(),
        Err(error) => error,
    }
}

/// Below this limit of open files, a node says how many connections it takes.
const FEW_FILES: u64 = 8 * 1024;

/// Raises the limit of open files as far as the system allows, as a JVM does. The usual limit of 1024 is too small for
/// the connections of clients and health checks.
fn raise_open_files(connections: usize) {
    let limit = getrlimit(Resource::Nofile);
    if let Some(files) = limit.maximum.filter(|files| *files < FEW_FILES) {
        tracing::warn!(
            "this process may have only {files} open files, so it accepts at most {connections} connections: raise \
             `ulimit -n`"
        );
    }
    if limit.current != limit.maximum {
        let raised = Rlimit { current: limit.maximum, ..limit };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            tracing::debug!(%error, "the limit of open files could not be raised");
        }
    }
}

async fn run(settings: Settings, watch: Watch, position: Position) -> anyhow::Result<ExitCode> {
    let tls = settings.tls.as_ref().map(Tls::load).transpose()?;
    let https = settings.https.as_ref().map(Https::load).transpose()?;
    let listener = listen(settings.listen, settings.port, "server.port")?;
    let grpc_port = settings.grpc_port();
    let grpc_listener = grpc_port.map(|port| {
        let origin = "server.port + 1000, for gRPC clients; tandem.grpc=false disables this port";
        listen(settings.listen, port, origin)
    });
    let grpc_listener = grpc_listener.transpose()?;
    let istio = settings.istio.clone().map(Istio::load).transpose()?;
    let istio_listener = istio.as_ref().map(|it| listen(settings.listen, it.port(), "nacos.istio.mcp.server.port"));
    let istio = istio.zip(istio_listener.transpose()?);
    let console = console_listener(&settings);
    if let Err(error) = LastStart::note(&settings, watch.sources()) {
        tracing::warn!(%error, "data/last-start.json cannot be written, so commands need the URL of this node");
    }
    let node = Node::new(settings);
    node.require_agreement(position);
    node.carry_clients();
    node.tasks.keep("changes of the settings", watch.run(Arc::clone(&node)));
    let (signal, failed) = (stop_signal()?, node.tasks.failed());
    let [stopping, closing_grpc, closing_http] = std::array::from_fn(|_| CancellationToken::new());
    let (stop, signalled) = (stopping.clone(), tokio::spawn(signal).map(drop).shared());
    let either = futures::future::select(signalled.clone(), Box::pin(failed));
    tokio::spawn(either.map(move |_| stop.cancel()));
    if let Some(console) = console {
        let closing = Box::pin(closing_http.clone().cancelled_owned());
        node.tasks.spawn(
            "port of the console",
            server::serve_console(console, https.clone(), Arc::clone(&node), closing).map(drop),
        );
    }
    // The port is open from the start, because members that start together ask each other before any of them is ready.
    // The status keeps clients out until then.
    let serving = tokio::spawn(server::serve(
        listener,
        https,
        Arc::clone(&node),
        Box::pin(closing_http.clone().cancelled_owned()),
    ));
    let serving_grpc = grpc_listener.map(|listener| {
        tokio::spawn(grpc::serve(listener, tls, Arc::clone(&node), closing_grpc.clone().cancelled_owned()))
    });
    if let Some((istio, listener)) = istio {
        // It ends before the clients of this node leave, so that Istio sees none of them go.
        let serving = closing_grpc.clone().run_until_cancelled_owned(istio.serve(listener, Arc::clone(&node)));
        node.tasks.spawn("port for Istio", serving.map(drop));
    }
    // A node with damaged data may wait for the other members for long.
    if stopping.run_until_cancelled(node.start()).await.transpose()?.is_some() {
        tracing::info!(
            version = env!("CARGO_PKG_VERSION"),
            commit = tandem_cli::COMMIT,
            address = node.settings.address(),
            grpc_port,
            mode = if node.settings.standalone { "standalone" } else { "cluster" },
            responds_as = %node.compat().version(),
            member_of = node.compat().member_of().map(tracing::field::display),
            storage = node.settings.storage.kind(),
            authentication = node.settings.auth.scope(),
            home = %node.settings.home.display(),
            "serving"
        );
        say_where(&node.settings);
    }
    stopping.cancelled().await;
    let is_graceful = !node.tasks.has_failed()
        && tokio::select! {
            () = node.leave() => true,
            () = stop_signal()? => false,
        };
    closing_grpc.cancel();
    if let Some(serving) = serving_grpc {
        serving.await.context("the gRPC server stopped unexpectedly")?;
    }
    closing_http.cancel();
    let served = serving.await;
    if is_graceful {
        node.resign().await;
    }
    node.stop().await;
    tracing::info!("stopped");
    served.context("serving ended early")?.context("serving stopped")?;
    if node.wants_restart() && tokio::time::timeout(RESTART_PAUSE, signalled).await.is_err() {
        tracing::error!(error = %execute_again(Vec::new()), "this node cannot restart itself");
    }
    // The log contains the reason.
    Ok(if node.tasks.has_failed() { ExitCode::from(EXIT_FAILED) } else { ExitCode::SUCCESS })
}

fn say_where(settings: &Settings) {
    let host = settings.listen.filter(|address| !address.is_unspecified());
    let place = host.map_or_else(|| settings.address(), |host| SocketAddr::new(host, settings.port).to_string());
    let scheme = if settings.https.is_some() { "https" } else { "http" };
    let reach = if host.is_some_and(|host| host.is_loopback()) { "(reachable only from this machine)" } else { "" };
    let page = if settings.has_console { "console" } else { "HTTP API" };
    tracing::info!("the {page} is at {scheme}://{place}{}/ {reach}", settings.context_path);
}

/// Opens the port of the console, and returns it with its context path. Without it the node still serves its clients.
fn console_listener(settings: &Settings) -> Option<(TcpListener, String)> {
    let open = || {
        let Some(console) = settings.console_port.clone()? else { return Ok(None) };
        // The ports for Raft and for members are opened later.
        let is_for_members = [-1000, 1001].contains(&(i32::from(console.port) - i32::from(settings.port)));
        anyhow::ensure!(
            settings.standalone || !is_for_members,
            "members need the port {} (nacos.console.port)",
            console.port
        );
        let listener = listen(settings.listen, console.port, "nacos.console.port")?;
        tracing::info!(port = console.port, context_path = console.context_path, "the console has its own port");
        anyhow::Ok(Some((listener, console.context_path)))
    };
    open().inspect_err(|error| tracing::warn!("{error:#}; the console's port stays closed")).ok()?
}

/// Listens on a port; `origin` says where its number comes from.
fn listen(address: Option<IpAddr>, port: u16, origin: &str) -> anyhow::Result<TcpListener> {
    listener::listen(address, port).map_err(|error| match error.kind() {
        std::io::ErrorKind::AddrInUse => anyhow::anyhow!(
            "port {port} ({origin}) is in use by another process: stop that process, or choose another port"
        ),
        std::io::ErrorKind::AddrNotAvailable => {
            anyhow::anyhow!(
                "this host does not have the address {} (server.address)",
                address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED))
            )
        }
        _ => anyhow::anyhow!("cannot listen on port {port} ({origin}): {error}"),
    })
}

/// Completes at SIGTERM or SIGINT.
fn stop_signal() -> anyhow::Result<impl Future<Output = ()> + Send + 'static> {
    let mut terminate = signal(SignalKind::terminate()).context("cannot wait for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot wait for SIGINT")?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => tracing::info!("stopping at SIGTERM"),
            _ = interrupt.recv() => tracing::info!("stopping at SIGINT"),
        }
    })
}
