//! Releases by tags and by labels: on the page of a configuration, and in its editor.

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_config::key::ConfigKey;
use tandem_config::labels::{self, LabelRule, Listener};
use tandem_config::releases::{Item, Release};
use tandem_config::store::write::Special;
use tandem_config::validate;

use super::configs::title;
use super::{Outcome, ask_first, config, done};
use crate::diff;
use crate::exchange::Failure;
use crate::visit::{ROWS, Visit};

/// The rule in the editor, as it is typed.
#[derive(Default)]
pub(super) struct Typed {
    pub(super) name: String,
    pub(super) expression: String,
    pub(super) priority: String,
}

impl Typed {
    pub(super) fn read(visit: &Visit<'_>) -> Self {
        let [name, expression, priority] = ["gray", "rule", "priority"].map(|name| visit.text(name).to_owned());
        Typed { name, expression, priority }
    }

    pub(super) fn of(rule: &LabelRule) -> Self {
        Typed { name: rule.name.clone(), expression: rule.expression.clone(), priority: rule.priority.to_string() }
    }

    /// Whether the content is meant for some clients only. Half a rule must not publish it for all.
    pub(super) fn is_given(&self) -> bool {
        [&self.name, &self.expression, &self.priority].iter().any(|text| !text.is_empty())
    }

    /// The checked rule, if one is given.
    pub(super) fn rule(&self, visit: &Visit<'_>) -> Result<Option<LabelRule>, Failure> {
        if !self.is_given() {
            return Ok(None);
        }
        let priority = if self.priority.is_empty() { Ok(0) } else { self.priority.parse() };
        let priority = priority.map_err(|_| visit.invalid("A priority is a whole number.", "优先级必须是整数。"))?;
        let rule = LabelRule::new(&self.name, priority, &self.expression);
        labels::check(&rule)?;
        Ok(Some(rule))
    }
}

pub(super) fn content(release: &Release) -> String {
    String::from_utf8_lossy(release.content.as_deref().unwrap_or_default()).into_owned()
}

/// The first releases by tags, and all by labels, in the order in which they are tried.
pub(super) fn cards(item: &Item, formal: &str) -> Value {
    let diff = |release| diff::view(formal, &content(release));
    let tags = item.tags.iter().take(ROWS);
    let by_labels = item.by_labels.iter().map(|(rule, release)| {
        context! { name => &rule.name, rule => &rule.expression, priority => rule.priority, diff => diff(release) }
    });
    tags.map(|(tag, release)| context! { tag, diff => diff(release) }).chain(by_labels).collect()
}

pub(super) fn labels_of(listener: &Listener) -> Value {
    listener.labels.iter().map(|(key, value)| format!("{key}={value}")).collect()
}

/// The listeners at all members that a rule would reach.
pub(super) async fn reach(visit: &Visit<'_>, key: &ConfigKey, item: &Item, rule: &LabelRule) -> Result<Value, Failure> {
    let all = visit.host.labelled_listeners(key).await?;
    let reached: Vec<_> = all.iter().filter(|listener| item.would_reach(rule, listener)).collect();
    let rows: Value =
        reached.iter().take(ROWS).map(|it| context! { address => &it.address, labels => labels_of(it) }).collect();
    Ok(context! { rows, count => reached.len(), total => all.len(), is_cut => reached.len() > ROWS })
}

pub(super) async fn stop(visit: &Visit<'_>) -> Outcome {
    let (key, name, tag) = (config::key(visit, Action::Write)?, visit.text("gray"), visit.text("tag"));
    validate::tag(tag)?;
    let (english, subject) =
        ("Stop this gray release? Its content is discarded.", format!("{} ({name}{tag})", title(&key)));
    if let Some(question) = ask_first(visit, english, "停止此灰度发布？其内容将被丢弃。", vec![subject])
    {
        return Ok(question);
    }
    match tag {
        "" => visit.configs()?.remove_by_labels(&key, name).await?,
        tag => visit.configs()?.remove_special(&key, &Special::Tag(tag.to_owned())).await?,
    }
    done(visit, "saved")
}
