//! Releases by tags and by labels: on the page of a configuration, and in its editor.

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_config::labels::{self, LabelRule, Listener};
use tandem_config::releases::{Item, Release};
use tandem_config::store::write::Special;

use super::configs::title;
use super::question::{Subject, ask_first};
use super::{Outcome, config, done};
use crate::diff;
use crate::failure::Failure;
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
    pub(super) fn rule(&self) -> Result<Option<LabelRule>, Failure> {
        if !self.is_given() {
            return Ok(None);
        }
        let priority = if self.priority.is_empty() { Ok(0) } else { self.priority.parse() };
        let priority = priority.map_err(|_| Failure::invalid("A priority is a whole number.", "优先级必须是整数。"))?;
        let rule = LabelRule::new(&self.name, priority, &self.expression);
        labels::check_name(&rule.name).map_err(|_| {
            Failure::invalid(
                "The name of a gray release has 1 to 128 letters, digits and the signs _ - . : in all. It is not beta or tag_….",
                "灰度名称为 1 到 128 个字母、数字或 _ - . :，且不能是 beta 或以 tag_ 开头。",
            )
        })?;
        labels::check(&rule).map_err(|cause| {
            let english = "A rule has terms such as zone=a,b, joined by && or ||, in at most 1,024 characters.";
            Failure::invalid(english, "规则由 zone=a,b 形式的条件组成，用 && 或 || 连接，最多 1,024 个字符。")
                .because(cause)
        })?;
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

pub(super) fn ended() -> Failure {
    Failure::absent("This release has ended already.", "该发布已结束。")
}

pub(super) async fn stop(visit: &Visit<'_>) -> Outcome {
    let (key, name, tag) = (config::key(visit, Action::Write)?, visit.text("gray"), visit.text("tag"));
    let item = visit.host.configs()?.cache.get(&key).unwrap_or_default();
    let audience = match tag {
        "" => item.named(name).map(|(rule, _)| format!("{name}: {}", rule.expression)),
        tag => item.tags.contains_key(tag).then(|| tag.to_owned()),
    };
    let subject = Subject::named(format!("{} ({})", title(&key), audience.ok_or_else(ended)?));
    let english = "Stop this gray release? Its content is discarded.";
    if let Some(question) = ask_first(visit, english, "停止此灰度发布？其内容将被丢弃。", &[subject]) {
        return Ok(question);
    }
    match tag {
        "" => visit.configs()?.remove_by_labels(&key, name).await?,
        tag => visit.configs()?.remove_special(&key, &Special::Tag(tag.to_owned())).await?,
    }
    done(visit, "stopped")
}
