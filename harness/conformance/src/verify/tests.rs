//! The reader at servers that cannot be started here.

use serde_json::{Value, json};
use tandem_targets::inventory::Key;
use tandem_targets::remote_node;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::reader::Reader;

/// A reader of a server that responds by the request line, and with 404 for `null`.
async fn reader(respond: fn(&str) -> Value) -> (Reader, AbortOnDropHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let node = remote_node(&url).unwrap();
    let serve = async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(stream).lines();
            tokio::spawn(async move {
                while let Some(line) = lines.next_line().await? {
                    if line.starts_with("GET ") {
                        let body = respond(&line).to_string();
                        let status = if body == "null" { 404 } else { 200 };
                        let response = format!("HTTP/1.1 {status} \r\nContent-Length: {}\r\n\r\n{body}", body.len());
                        lines.get_mut().write_all(response.as_bytes()).await?;
                    }
                }
                std::io::Result::Ok(())
            });
        }
    };
    let task = AbortOnDropHandle::new(tokio::spawn(serve));
    (Reader::connect(0, node, false, tokio::sync::mpsc::channel(1).0).await, task)
}

fn key(name: &str) -> Key {
    Key { namespace: String::new(), group: "G".to_owned(), name: name.to_owned() }
}

#[tokio::test]
async fn pages_that_overlap_are_no_whole_list() {
    let (reader, _server) = reader(|_| json!({"totalCount": 2, "pageItems": [{"dataId": "a", "group": "G"}]})).await;
    let error = reader.config_keys("dev").await.unwrap_err().to_string();
    assert!(error.ends_with("reports 2 entries, but lists 1 distinct entries"), "{error}");
}

#[tokio::test]
async fn nacos_3_2_is_read_by_v3_and_a_missing_route_is_no_missing_configuration() {
    let (reader, _server) = reader(|line| match line {
        _ if line.contains("/v3/admin/core/state") => json!({"code": 0, "data": {"version": "3.2.4"}}),
        _ if line.contains("/v3/client/cs/config") && line.contains("=there") => {
            json!({"code": 0, "data": {"content": "a"}})
        }
        _ if line.contains("/v3/client/cs/config") && line.contains("=absent") => json!({"code": 20004}),
        _ => Value::Null,
    })
    .await;
    assert_eq!(reader.config(&key("there"), false).await.unwrap().values.len(), 3);
    assert!(reader.config(&key("absent"), false).await.unwrap().values.is_empty());
    assert!(reader.config(&key("unrouted"), false).await.is_err());
}

#[tokio::test]
async fn the_history_of_nacos_3_3_tells_its_releases_by_labels() {
    let (reader, _server) = reader(|line| match line {
        _ if line.contains("/v3/admin/core/state") => json!({"code": 0, "data": {"version": "3.3.2"}}),
        _ if line.contains("/cs/history/list") => {
            let entries =
                [(1, "formal"), (2, "gray"), (3, "gray")].map(|(id, kind)| json!({"id": id, "publishType": kind}));
            json!({"totalCount": 3, "pageItems": entries})
        }
        _ if line.contains("nid=2") => json!({"grayName": "east"}),
        _ if line.contains("nid=3") => json!({"grayName": "ended"}),
        _ if line.contains("grayName=east") => {
            let rule = json!({"type": "tagv2", "expr": "zone=east", "priority": 3});
            json!({"grayName": "east", "grayRule": rule.to_string(), "content": "a"})
        }
        _ => Value::Null,
    })
    .await;
    let releases = Vec::from_iter(reader.gray_releases(&key("app")).await.unwrap().values.into_values());
    assert!(matches!(&releases[..], [east] if east.starts_with("for zone=east with the priority 3")), "{releases:?}");
}

#[tokio::test]
async fn r_nacos_is_asked_for_unhealthy_instances_and_hides_its_users() {
    let (reader, _server) =
        reader(|line| match line.contains("/instance/list") && line.contains("healthyOnly=false") {
            true => json!({"hosts": [{"ip": "10.0.0.1", "port": 80, "healthy": false}]}),
            false => Value::Null,
        })
        .await;
    assert!(reader.service(&key("shop")).await.unwrap().values.values().any(|it| it.contains("unhealthy")));
    assert!(reader.users().await.unwrap_err().is::<super::Hidden>());
}

#[tokio::test]
async fn a_node_that_refuses_connections_is_not_taken_for_r_nacos() {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let node = remote_node(&format!("http://{}", socket.local_addr().unwrap())).unwrap();
    let reader = Reader::connect(0, node, false, tokio::sync::mpsc::channel(1).0).await;
    assert!(!reader.users().await.unwrap_err().is::<super::Hidden>());
}
