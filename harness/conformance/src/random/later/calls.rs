//! Generates what gRPC clients, HTTP clients and an operator do with one service and one configuration.
//!
//! The values are few, so that calls meet: two clients register one address, and the operator changes what exists.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::raw::Step;

/// Placeholder for the name of the service and of the configuration.
pub(super) const NAME: &str = "{name}";

const CLIENTS: [&str; 3] = ["A", "B", "C"];
const IPS: [&str; 3] = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];
const CLUSTERS: [&str; 3] = ["DEFAULT", "DEFAULT", "east"];
const FILTERS: [&str; 5] = ["", "", "DEFAULT", "east", "east,DEFAULT"];
const WEIGHTS: [f64; 4] = [1.0, 1.0, 0.0, 2.5];
const METADATA: [&[(&str, &str)]; 4] = [&[], &[("a", "1")], &[("a", "2"), ("b", "1")], &[("c", "3")]];

/// Contents with their MD5.
const CONTENTS: [(&str, &str); 2] =
    [("a", "0cc175b9c0f1b6a831c399e269772661"), ("b", "92eb5ffee6ae2fec3ad71c777531578f")];

/// The steps of one call.
pub(super) type Call = Vec<Step>;

/// A sequence. Its first call subscribes the client that [`last_push`] listens to, and registers an instance.
pub(super) fn sequence(seed: u64, number: u64, length: usize) -> Vec<Call> {
    let mut dice = Dice(StdRng::seed_from_u64(seed.rotate_left(32) ^ number));
    let subscription = about_service(json!({"subscribe": true, "clusters": dice.pick(&FILTERS)}));
    let first = [ask("subscriber", "SubscribeServiceRequest", &subscription), dice.registration("A")].concat();
    std::iter::once(first).chain((1..length).map(|_| dice.call())).collect()
}

/// Reads the instances, as after every call.
pub(super) fn look() -> Call {
    query("", false)
}

/// Health checks of all clients, as official ones send them. Real Nacos asks a client that was silent for 20 s whether it
/// lives, and sometimes drops it in spite of the response.
pub(super) fn keep_alive() -> Call {
    CLIENTS.into_iter().chain(["subscriber"]).flat_map(|client| ask(client, "HealthCheckRequest", &json!({}))).collect()
}

/// Shows the list that the subscriber ends with.
pub(super) fn last_push() -> Call {
    vec![Step::Client("subscriber".to_owned()), Step::Told("NotifySubscriberRequest".to_owned())]
}

struct Dice(StdRng);

impl Dice {
    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.0.random_range(0..values.len())]
    }

    fn call(&mut self) -> Call {
        let client = self.pick(&CLIENTS);
        match self.0.random_range(0..130) {
            0..24 => self.registration(client),
            24..32 => {
                let instances: Vec<_> = (0..self.0.random_range(0..4)).map(|_| self.instance()).collect();
                let batch = json!({"type": "batchRegisterInstance", "instances": instances});
                ask(client, "BatchInstanceRequest", &about_service(batch))
            }
            32..37 => self.about_instance(client, "deregisterInstance"),
            37..43 => vec![Step::Client(client.to_owned()), Step::Leave],
            43..51 => query(self.pick(&FILTERS), self.0.random()),
            51..88 => self.operator(),
            88..100 => self.configuration(client),
            _ => self.http_client(),
        }
    }

    fn registration(&mut self, client: &str) -> Call {
        self.about_instance(client, "registerInstance")
    }

    fn about_instance(&mut self, client: &str, kind: &str) -> Call {
        ask(client, "InstanceRequest", &about_service(json!({"type": kind, "instance": self.instance()})))
    }

    fn instance(&mut self) -> Value {
        json!({
            "ip": self.pick(&IPS), "port": 80, "clusterName": self.pick(&CLUSTERS), "ephemeral": true,
            "weight": self.pick(&WEIGHTS), "healthy": self.0.random_bool(0.75), "enabled": self.0.random_bool(0.85),
            "metadata": self.metadata(),
        })
    }

    fn metadata(&mut self) -> Value {
        self.pick(&METADATA).iter().map(|(key, value)| (*key, *value)).collect()
    }

    fn http_client(&mut self) -> Call {
        let api = self.pick(&["v1", "v1", "v2"]);
        let (ip, cluster, weight) = (self.pick(&IPS), self.pick(&CLUSTERS), self.pick(&WEIGHTS));
        let mut instance = vec![("ip", ip.to_owned()), ("port", "80".to_owned()), ("clusterName", cluster.to_owned())];
        // Nothing expires during a sequence.
        let mut metadata = self.metadata();
        for key in ["preserved.heart.beat.timeout", "preserved.ip.delete.timeout"] {
            metadata[key] = "600000".into();
        }
        match self.0.random_range(0..20) {
            0..7 => {
                instance.extend([("weight", weight.to_string()), ("metadata", metadata.to_string())]);
                instance.push(("enabled", self.0.random_bool(0.85).to_string()));
                http("POST", &format!("{api}/ns/instance"), &instance)
            }
            7..10 => {
                let full = json!({"ip": ip, "port": 80, "cluster": cluster, "weight": weight, "metadata": metadata});
                instance.extend(self.0.random_bool(0.5).then(|| ("beat", full.to_string())));
                http("PUT", "v1/ns/instance/beat", &instance)
            }
            10..14 => http("DELETE", &format!("{api}/ns/instance"), &instance),
            _ => {
                let filters = [
                    ("clusters", self.pick(&FILTERS).to_owned()),
                    ("healthyOnly", self.0.random::<bool>().to_string()),
                ];
                http("GET", "v1/ns/instance/list", &filters)
            }
        }
    }

    fn operator(&mut self) -> Call {
        let api = self.pick(&["v1", "v2"]);
        let (ip, cluster) = (self.pick(&IPS), self.pick(&CLUSTERS));
        let mut instance = vec![("ip", ip.to_owned()), ("port", "80".to_owned()), ("clusterName", cluster.to_owned())];
        // Nacos resets the fields that a change omits, and Tandem keeps them (B52). Every change therefore has all fields.
        instance.extend([
            ("enabled", self.0.random_bool(0.6).to_string()),
            ("weight", self.pick(&WEIGHTS).to_string()),
            ("metadata", self.metadata().to_string()),
        ]);
        match self.0.random_range(0..20) {
            which @ 0..11 => {
                let method = if which < 7 { "PUT" } else { "PATCH" };
                // A patch by `/v2` has another name for the parameter of the cluster.
                let is_special = (method, api) == ("PATCH", "v2");
                instance.extend(is_special.then(|| ("cluster", cluster.to_owned())));
                http(method, &format!("{api}/ns/instance"), &instance)
            }
            11..15 => {
                let chosen = json!([{"ip": ip, "port": 80, "clusterName": cluster, "ephemeral": true}]);
                let params = [("metadata", self.metadata().to_string()), ("instances", chosen.to_string())];
                // A batch has only metadata. Nacos keeps the other fields if an operator has set them before.
                [
                    http("PUT", &format!("{api}/ns/instance"), &instance),
                    http(self.pick(&["PUT", "PUT", "DELETE"]), &format!("{api}/ns/instance/metadata/batch"), &params),
                ]
                .concat()
            }
            15..17 => {
                let threshold = [("protectThreshold", self.pick(&[0.0, 0.5, 1.0]).to_string())];
                // Real Nacos pushes a new threshold only with the next change of an instance (G1).
                let free = [("ip", "127.0.0.99".to_owned()), ("port", "80".to_owned())];
                [
                    http("PUT", &format!("{api}/ns/service"), &threshold),
                    http("PUT", &format!("{api}/ns/instance"), &free),
                ]
                .concat()
            }
            _ => http("GET", "v2/ns/instance/list", &[("clusterName", self.pick(&FILTERS).to_owned())]),
        }
    }

    fn configuration(&mut self, client: &str) -> Call {
        let key = json!({"dataId": NAME, "group": "DEFAULT_GROUP", "tenant": ""});
        let read = ask(client, "ConfigQueryRequest", &key);
        let write = if self.0.random_bool(0.8) {
            let mut publication = key;
            publication["content"] = self.pick(&CONTENTS).0.into();
            if self.0.random() {
                publication["casMd5"] = self.pick(&CONTENTS).1.into();
            }
            ask(client, "ConfigPublishRequest", &publication)
        } else {
            ask(client, "ConfigRemoveRequest", &key)
        };
        // Real Nacos serves a change some time after it has acknowledged it.
        [write, vec![Step::Pause(0.3)], read].concat()
    }
}

fn query(cluster: &str, healthy_only: bool) -> Call {
    ask("reader", "ServiceQueryRequest", &about_service(json!({"cluster": cluster, "healthyOnly": healthy_only})))
}

fn about_service(mut request: Value) -> Value {
    request["namespace"] = "public".into();
    request["groupName"] = "DEFAULT_GROUP".into();
    request["serviceName"] = NAME.into();
    request
}

fn ask(client: &str, kind: &str, request: &Value) -> Call {
    vec![Step::Client(client.to_owned()), Step::Ask(format!("{kind} {request}"))]
}

fn http(method: &str, path: &str, params: &[(&str, String)]) -> Call {
    let pairs = params.iter().map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC)));
    let query = pairs.collect::<Vec<_>>().join("&");
    let head = "HTTP/1.1\r\nHost: {self}\r\nContent-Length: 0\r\n\r\n";
    // Real Nacos refuses a plain name for a patch by `/v2` (compat/DIFFERENCES.md, L4).
    let group = if method == "PATCH" { "DEFAULT_GROUP@@" } else { "" };
    let request = format!("{method} /nacos/{path}?serviceName={group}{NAME}&{query} {head}");
    vec![Step::Send(request), Step::Answer, Step::Close]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_makes_the_same_sequence_with_clients_and_an_operator() {
        let calls = sequence(7, 3, 200);
        assert_eq!(calls, sequence(7, 3, 200));
        assert_ne!(calls, sequence(7, 4, 200));
        assert_eq!(calls.len(), 200);
        let text = format!("{calls:?}");
        for part in [
            "BatchInstanceRequest",
            "Leave",
            "PATCH /nacos/v2/ns/instance?",
            "metadata/batch",
            "casMd5",
            "POST /nacos/v1/ns/instance?",
            "/beat?",
        ] {
            assert!(text.contains(part), "{part}");
        }
    }
}
