//! The settings, routes and metrics of released versions still exist (`compat/released/server.txt`).

mod paths;

use tandem_common::settings::{environment, keys};
use tandem_server::http::forward::{self, Filtered};
use tandem_server::http::request::Request;
use tandem_server::http::{pipeline, routes};
use tandem_test_support::process::{ask, ports};
use tandem_test_support::wait::until;

use crate::growth::{start, write_list};
use crate::wire::Server;

/// The released names of a kind.
fn released(kind: &str) -> Vec<&'static str> {
    let lines = include_str!("../../../compat/released/server.txt").lines();
    let names: Vec<_> = lines.filter_map(|line| line.strip_prefix(kind)?.strip_prefix(' ')).collect();
    assert!(names.len() > 20, "{kind}: {names:?}");
    names
}

#[test]
fn released_settings_are_honoured() {
    for key in released("key") {
        assert!(matches!(keys::usage(&key.replace('*', "1")), Some(keys::Use::Honoured(_))), "{key}");
    }
    let help = environment::help();
    for variable in released("variable") {
        assert!(help.contains(&format!(" {variable}:")), "{variable}");
    }
}

#[tokio::test]
async fn released_routes_exist() {
    let server = Server::start(true).await;
    let known: Vec<String> = routes::all().iter().map(|it| format!("{} {}", it.method, it.path)).collect();
    for route in released("route").into_iter().filter(|it| !known.iter().any(|known| known == it)) {
        // Pages are served without a route.
        assert_eq!(server.ask(&route.replace(' ', " /nacos")).await.status(), 200, "{route}");
    }
}

#[tokio::test]
#[allow(deprecated, reason = "these are the released functions")]
async fn released_functions_run_a_request_inside_the_process() {
    let server = Server::start(true).await;
    let params = [("serviceName", "g@@s"), ("ip", "10.0.0.1"), ("port", "80")];
    let params = params.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
    let request = Request::internal(&server.node, http::Method::POST, "/v1/ns/instance", params);
    assert!(matches!(forward::filter(&server.node, &request, None).await, Filtered::Here));
    assert_eq!(pipeline::run(&server.node, &routes::Router::new(routes::all()), &request).await.unwrap(), "ok");
    assert!(server.node.registry.find("public", "g@@s").is_some());
}

#[test]
fn a_busy_cluster_that_loses_a_node_shows_every_released_metric() {
    let (home, ports) = (tempfile::tempdir().unwrap(), ports::<3>());
    let members: String = ports.iter().map(|port| format!("127.0.0.1:{port}\n")).collect();
    let mut nodes = Vec::from(ports.map(|port| {
        let home = home.path().join(port.to_string());
        write_list(&home, &members);
        start(&home, port, &["--ip", "127.0.0.1", "-Dmanagement.endpoints.web.exposure.include=*"])
    }));
    let mut round = 0;
    let mut until_shown = |names: &[&str]| {
        until(format!("the metrics {names:?}"), || {
            round += 1;
            let instance = format!("serviceName=s{round}&ip=127.0.0.1&port=80");
            ask(ports[0], &format!("POST /nacos/v1/ns/instance?{instance}"));
            ask(ports[0], &format!("PUT /nacos/v1/ns/instance/beat?{instance}"));
            let (_, text) = ask(ports[0], "GET /nacos/actuator/prometheus").unwrap_or_default();
            let shown: Vec<&str> = text.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
            // A histogram has lines of several names.
            names.iter().all(|name| shown.contains(name) || shown.contains(&&*format!("{name}_count")))
        });
    };
    let (of_failures, others): (Vec<_>, Vec<_>) =
        released("metric").into_iter().partition(|it| it.contains("failures"));
    until_shown(&others);
    nodes.pop();
    until_shown(&of_failures);
}
