//! Releases by tags and by labels: on the page of a configuration, and in its editor. Stopping them, and stopping a beta.

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_config::key::ConfigKey;
use tandem_config::labels::{self, LabelRule, Listener};
use tandem_config::releases::{Item, Release};
use tandem_config::store::write::Special;

use super::configs::title;
use super::question::{Subject, ask_first};
use super::{Outcome, Reply, config, done};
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
    /// What a form has sent that was filled with `shown`.
    pub(super) fn read(visit: &Visit<'_>, shown: &Typed) -> Self {
        Typed {
            name: visit.edited_or("gray", &shown.name),
            expression: visit.edited_or("rule", &shown.expression),
            priority: visit.edited_or("priority", &shown.priority),
        }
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
                "The name of a gray release must have 1 to 128 letters, digits and the characters _ - . : and must \
                 not be beta or tag_….",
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

/// The first releases by tags, and all by labels, in the order in which they are tried.
pub(super) fn cards(item: &Item, formal: &str) -> Value {
    let diff = |release: &Release| diff::view(formal, &release.text());
    let tags = item.tags.iter().take(ROWS);
    let by_labels = item.by_labels.iter().map(|(rule, release)| {
        context! { name => &rule.name, rule => &rule.expression, priority => rule.priority, diff => diff(release) }
    });
    tags.map(|(tag, release)| context! { tag, diff => diff(release) }).chain(by_labels).collect()
}

pub(super) fn labels_of(listener: &Listener) -> Value {
    listener.labels.iter().map(|(key, value)| format!("{key}={value}")).collect()
}

fn ended() -> Failure {
    Failure::absent("This release has already ended.", "该发布已结束。")
}

/// The question before a release is stopped. It shows the content that the release has now, which a colleague may have replaced.
async fn ask_before_stop(
    visit: &Visit<'_>,
    key: &ConfigKey,
    [english, chinese]: [&str; 2],
    audience: &str,
    content: &str,
) -> Result<Option<Reply>, Failure> {
    let mut subject = Subject::named(format!("{} ({audience})", title(key))).in_state(content);
    if visit.may(&key.resource(), Action::Read) {
        let formal = visit.configs()?.detail(key).await?.map(|detail| detail.content).unwrap_or_default();
        subject.diff = Some(diff::view(content, &formal));
    }
    Ok(ask_first(visit, english, chinese, &[subject]))
}

pub(super) async fn stop_beta(visit: &Visit<'_>) -> Outcome {
    let key = config::key(visit, Action::Write)?;
    let beta = visit.host.configs()?.store.beta(&key).await?.ok_or_else(ended)?;
    let question = [
        "Stop the beta release? Its clients get the ordinary content again. The history keeps the beta.",
        "停止 Beta 发布？其客户端将恢复使用正式内容。Beta 内容保留在历史版本中。",
    ];
    if let Some(page) =
        ask_before_stop(visit, &key, question, &beta.beta_ips.unwrap_or_default(), &beta.content).await?
    {
        return Ok(page);
    }
    visit.configs()?.remove_special(&key, &Special::Beta(String::new())).await?;
    done(visit, "stopped")
}

pub(super) async fn stop(visit: &Visit<'_>) -> Outcome {
    let key = config::key(visit, Action::Write)?;
    let item = visit.host.configs()?.store.item(&key).await?;
    let (name, tag) = (visit.text("gray"), visit.text("tag"));
    let found = match tag {
        "" => item.named(name).map(|(rule, release)| (format!("{name}: {}", rule.expression), release)),
        tag => item.tags.get(tag).map(|release| (tag.to_owned(), release)),
    };
    let (audience, release) = found.ok_or_else(ended)?;
    let question = [
        "Stop this gray release? Its clients no longer get its content. The history keeps the release.",
        "停止此灰度发布？其客户端将不再得到灰度内容。灰度内容保留在历史版本中。",
    ];
    if let Some(page) = ask_before_stop(visit, &key, question, &audience, &release.text()).await? {
        return Ok(page);
    }
    match tag {
        "" => visit.configs()?.remove_by_labels(&key, name).await?,
        tag => visit.configs()?.remove_special(&key, &Special::Tag(tag.to_owned())).await?,
    }
    done(visit, "stopped")
}
