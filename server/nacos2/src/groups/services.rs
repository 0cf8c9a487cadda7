//! The settings of services and their clusters. A record stays as it came, so that the selectors and checkers of plugins
//! get back to official members.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use indexmap::IndexMap;
use serde_json::json;
use tandem_naming::model::{Cluster, HealthChecker, Selector, ServiceId, ServiceState};
use tandem_naming::write::instances::{new_service, written};
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::KeyValues;

use super::beans::{self, bean};
use super::machine::{Operation, Records, Shown, hash_of, map_in};
use crate::hessian::{self, Value};
use crate::instances::Names;

const SELECTORS: &str = "com.alibaba.nacos.naming.selector";
const CHECKERS: &str = "com.alibaba.nacos.api.naming.pojo.healthcheck";

/// Each value is a `ServiceMetadata`.
#[derive(Default)]
pub(crate) struct Services(BTreeMap<Names, Value>);

impl Services {
    /// `Change` sets the settings of a service, and `Add` these clusters.
    pub(super) fn request(
        operation: Operation,
        id: &ServiceId,
        state: &ServiceState,
        clusters: &[&str],
    ) -> WriteRequest {
        let clusters =
            clusters.iter().filter_map(|name| Some(((*name).into(), write_cluster(state.clusters.get(*name)?))));
        let fields = [
            ("ephemeral", Value::Bool(state.is_ephemeral())),
            ("protectThreshold", Value::Double(state.protect_threshold.into())),
            ("selector", write_selector(&state.selector)),
            ("extendData", beans::map_of(&state.metadata)),
            ("clusters", Value::map(clusters)),
        ];
        operation.write::<Self>(&beans::operation(&Names::of(id), None, bean("metadata.ServiceMetadata", fields)))
    }

    fn set(&mut self, names: Names, record: Option<Value>, shown: &Shown) {
        let id = names.id();
        match &record {
            Some(record) => self.0.insert(names, record.clone()),
            None => self.0.remove(&names),
        };
        if record.is_none()
            && (shown.registry.remove_if(&id, ServiceState::is_empty).is_some() || shown.registry.get(&id).is_none())
        {
            return;
        }
        shown.registry.upsert(&id, || new_service(&id), |state| (show(state, record.as_ref()), written(false)));
    }
}

fn show(state: &mut ServiceState, record: Option<&Value>) {
    let field = |name| record.map_or(&Value::Null, |record| record.get(name));
    state.protect_threshold = field("protectThreshold").double().unwrap_or(0.0) as f32;
    state.metadata = beans::metadata(field("extendData"));
    state.selector = read_selector(field("selector"));
    state.declared = record.is_some();
    // An update at an official member calls every service ephemeral.
    state.declared_ephemeral =
        field("ephemeral").flag().map(|is_ephemeral| is_ephemeral && state.persistent.is_empty());
    state.clusters = state.used_clusters().into_iter().map(|name| (name.to_owned(), Cluster::default())).collect();
    let recorded = field("clusters").pairs().iter();
    state.clusters.extend(recorded.filter_map(|(name, it)| Some((name.text()?.to_owned(), read_cluster(it)))));
    state.clusters.sort_keys();
}

fn read_selector(selector: &Value) -> Selector {
    let Some(expression) = selector.get("expression").text().filter(|_| selector.class().ends_with(".LabelSelector"))
    else {
        return Selector::None;
    };
    let labels = selector.get("labels").items().iter().filter_map(|label| label.text().map(str::to_owned));
    Selector::Label { expression: expression.to_owned(), labels: labels.collect() }
}

fn write_selector(selector: &Selector) -> Value {
    let Selector::Label { expression, labels } = selector else {
        return Value::object(&format!("{SELECTORS}.NoneSelector"), []);
    };
    let labels = Value::List("java.util.HashSet".into(), labels.iter().map(|label| label.as_str().into()).collect());
    Value::object(
        &format!("{SELECTORS}.LabelSelector"),
        [("expression", expression.as_str().into()), ("labels", labels)],
    )
}

/// A checker of a plugin counts as none.
fn read_cluster(cluster: &Value) -> Cluster {
    let checker = cluster.get("healthChecker");
    let text = |field| checker.get(field).text().map(str::to_owned);
    let health_checker = match checker.get("type").text() {
        Some("TCP") => HealthChecker::Tcp,
        Some("HTTP") => HealthChecker::Http {
            path: text("path").unwrap_or_default(),
            headers: text("headers").unwrap_or_default(),
            expected_response_code: checker.get("expectedResponseCode").int().unwrap_or(200),
        },
        Some("MYSQL") => HealthChecker::Mysql { user: text("user"), pwd: text("pwd"), cmd: text("cmd") },
        _ => HealthChecker::None,
    };
    let port = cluster.get("healthyCheckPort").int().filter(|port| *port != 0).unwrap_or(80);
    let use_instance_port = cluster.get("useInstancePortForCheck").flag().unwrap_or(true);
    let metadata = beans::metadata(cluster.get("extendData"));
    Cluster { health_checker, check_port: port, default_port: port, use_instance_port, metadata }
}

fn write_cluster(cluster: &Cluster) -> Value {
    let (kind, class, fields) = match &cluster.health_checker {
        HealthChecker::Tcp => ("TCP", "impl.Tcp", Vec::new()),
        HealthChecker::Http { path, headers, expected_response_code } => {
            let code = ("expectedResponseCode", Value::Int(*expected_response_code));
            ("HTTP", "impl.Http", vec![("path", path.as_str().into()), ("headers", headers.as_str().into()), code])
        }
        HealthChecker::Mysql { user, pwd, cmd } => {
            let fields = [("user", user), ("pwd", pwd), ("cmd", cmd)];
            ("MYSQL", "impl.Mysql", fields.map(|(name, text)| (name, text.as_deref().into())).into())
        }
        HealthChecker::None => ("NONE", "AbstractHealthChecker$None", Vec::new()),
    };
    let checker = Value::object(&format!("{CHECKERS}.{class}"), fields.into_iter().chain([("type", kind.into())]));
    let fields = [
        ("healthyCheckPort", Value::Int(cluster.check_port)),
        ("healthyCheckType", kind.into()),
        ("useInstancePortForCheck", Value::Bool(cluster.use_instance_port)),
        ("healthChecker", checker),
        ("extendData", beans::map_of(&cluster.metadata)),
    ];
    bean("metadata.ClusterMetadata", fields)
}

impl Records for Services {
    const GROUP: &str = "naming_service_metadata";
    const ARCHIVE: &str = "service_metadata.zip";
    type Write = (Operation, Names, Value);

    fn parse(request: &WriteRequest) -> Result<Self::Write> {
        let (operation, data) = Operation::read(request)?;
        let given = data.get("metadata");
        ensure!(operation == Operation::Delete || given.get("ephemeral").flag().is_some(), "no settings of a service");
        Ok((operation, beans::names(&data)?, given.clone()))
    }

    fn apply(&mut self, (operation, names, given): Self::Write, shown: &Shown) {
        let record = match (operation, self.0.get(&names)) {
            (Operation::Delete, _) => None,
            (_, None) => Some(given),
            (Operation::Change, Some(known)) => Some(
                ["ephemeral", "clusters"].iter().fold(given, |record, kept| record.with(kept, known.get(kept).clone())),
            ),
            (Operation::Add, Some(known)) => {
                let all = [known, &given].into_iter().flat_map(|record| record.get("clusters").pairs());
                let by_name: IndexMap<_, _> = all.map(|pair| (pair.0.text(), pair.clone())).collect();
                Some(known.with("clusters", Value::map(by_name.into_values())))
            }
        };
        self.set(names, record, shown);
    }

    /// A snapshot may give a service another kind, so the kind does not count.
    fn hash(&self) -> u64 {
        let meaning = |(names, record): (&Names, &Value)| {
            let mut state = new_service(&names.id());
            show(&mut state, Some(record));
            let cluster = |(name, it): (&String, &Cluster)| {
                let checks = hessian::encode(&write_cluster(&Cluster { metadata: Default::default(), ..it.clone() }));
                json!([name, checks, it.metadata])
            };
            let clusters: Vec<_> = state.clusters.iter().map(cluster).collect();
            let selector = record.get("selector").get("expression").text();
            json!([names, state.protect_threshold, state.metadata, selector, clusters])
        };
        hash_of(self.0.iter().map(meaning))
    }

    fn save(&self, shown: &Shown) -> Option<(String, Vec<u8>)> {
        let all = self.0.iter().map(|(names, record)| (beans::service_as_shown(names, shown), record.clone()));
        Some(("metadata".to_owned(), hessian::encode(&Value::map(all))))
    }

    fn load(&mut self, files: &KeyValues, shown: &Shown) -> Result<()> {
        let mut gone = self.0.clone();
        for (service, record) in map_in(files)?.pairs() {
            let (names, kind) = (beans::names(service)?, service.get("ephemeral").flag().context("no kind")?);
            gone.remove(&names);
            self.set(names, Some(record.with("ephemeral", Value::Bool(kind))), shown);
        }
        gone.into_keys().for_each(|names| self.set(names, None, shown));
        Ok(())
    }
}
