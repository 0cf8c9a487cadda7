//! Clients of Nacos 3 learn which services and configurations exist under a pattern.

use serde_json::json;

use super::client::Client;
use super::{port, registration, server};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watcher_learns_the_names_that_exist_and_those_that_come_and_go() {
    let server = server(|_| {}).await;
    let mut client = Client::start(port(&server)).await;
    let config = |name: &str| json!({"dataId": name, "group": "G", "tenant": "public", "content": "x"});
    client.done("ConfigPublishRequest", config("shop-a")).await;
    let watch = |pattern: &str| json!({"groupKeyPattern": pattern, "watchType": "WATCH", "initializing": true});
    client.done("ConfigFuzzyWatchRequest", watch("public>>G>>shop*")).await;
    let known = client.told("ConfigFuzzyWatchSyncRequest").await;
    assert_eq!(known["contexts"], json!([{"groupKey": "shop-a+G+public", "changedType": "ADD_CONFIG"}]));
    client.done("ConfigPublishRequest", config("other")).await;
    for (request, name, change) in
        [("ConfigPublishRequest", "shop-b", "CONFIG_CHANGED"), ("ConfigRemoveRequest", "shop-a", "DELETE_CONFIG")]
    {
        client.done(request, config(name)).await;
        let told = client.told("ConfigFuzzyWatchChangeNotifyRequest").await;
        assert_eq!((&told["groupKey"], &told["changeType"]), (&json!(format!("{name}+G+public")), &json!(change)));
    }
    client.done("NamingFuzzyWatchRequest", watch("public>>*>>*orders")).await;
    assert_eq!(client.told("NamingFuzzyWatchSyncRequest").await["syncType"], "FINISH_FUZZY_WATCH_INIT_NOTIFY");
    client.done("InstanceRequest", registration("all-orders", 1)).await;
    let told = client.told("NamingFuzzyWatchChangeNotifyRequest").await;
    assert_eq!(told["serviceKey"], "public@@DEFAULT_GROUP@@all-orders");
    let (kind, refused) = client.ask("NamingFuzzyWatchRequest", watch("no pattern")).await;
    assert_eq!((kind.as_str(), &refused["success"]), ("NamingFuzzyWatchResponse", &json!(false)));
}
