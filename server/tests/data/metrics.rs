//! The metrics about gRPC clients.

use serde_json::json;

use super::clients::{Api, PASSWORD, Sdk, closed_node};

#[test]
fn requests_connections_and_subscriptions_are_counted_with_bounded_labels() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    admin.publish("", "app", "a");
    let client = Sdk::connect(&admin, "shop");
    client.subscribe("public", "web");
    client.subscribe("public", "cart");
    client.listen("", "app", "a");
    client.ask("InventedRequest", json!({}));
    let requests = |labels: &str| format!("grpc_server_requests_seconds_count{{{labels}}}");
    let of_client = [
        (r#"nacos_monitor{module="core",name="longConnection"}"#, 1.0),
        (r#"nacos_monitor{module="naming",name="subscriberCount"}"#, 2.0),
        (r#"nacos_config_subscriber{version="v2"}"#, 1.0),
        (r#"tandem_grpc_subscriptions{kind="service"}"#, 2.0),
        (r#"tandem_grpc_subscriptions{kind="configuration"}"#, 1.0),
    ];
    let others = [
        (r#"nacos_config_subscriber{version="v1"}"#, 0.0),
        (&*requests(r#"requestClass="SubscribeServiceRequest",success="true",errorCode="0""#), 2.0),
        (&*requests(r#"requestClass="Other",success="false",errorCode="302""#), 1.0),
    ];
    for (series, value) in of_client.into_iter().chain(others) {
        assert_eq!(node.metric(series), Some(value), "{series}");
    }
    drop(client);
    node.until("the client counts no more", |node| of_client.iter().all(|it| node.metric(it.0) == Some(0.0)));
}
