//! The rule of a gray release by labels, as the tables keep it.
//!
//! [`GRAY`](crate::layout::GRAY) has it as the type `tagv2` of Nacos. The embedded database keeps such a release among
//! the tag releases, with the rule in the place of the tag. No tag of a client has a blank, so the two never collide.

use std::cmp::Ordering;

/// The `type` of such a rule in the column `gray_rule`.
pub const TYPE: &str = "tagv2";
/// Its versions: one term, and terms that are joined by `&&` and `||`.
pub const VERSIONS: [&str; 2] = ["1.0.0", "1.1.0"];

/// The clients that get a release. Rules are ordered as they are tried: by descending priority, and then by name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LabelRule {
    /// The name of the release, without blanks. A configuration has one release per name.
    pub name: String,
    /// Of several matching rules, the one with the highest priority counts.
    pub priority: i32,
    /// The labels that a client must have, such as `zone=a,b&&env=test`.
    pub expression: String,
}

impl Ord for LabelRule {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_priority = other.priority.cmp(&self.priority);
        by_priority.then_with(|| (&self.name, &self.expression).cmp(&(&other.name, &other.expression)))
    }
}

impl PartialOrd for LabelRule {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl LabelRule {
    /// A rule, unchecked.
    pub fn new(name: &str, priority: i32, expression: &str) -> Self {
        LabelRule { name: name.to_owned(), priority, expression: expression.to_owned() }
    }

    /// The rule that a stored tag stands for. `None` for the tag of a client.
    pub fn of_tag(tag: &str) -> Option<Self> {
        let (name, rest) = tag.split_once(' ')?;
        let (priority, expression) = rest.split_once(' ')?;
        Some(LabelRule::new(name, priority.parse().ok()?, expression))
    }

    /// The tag that stands for this rule in tables and notices.
    pub fn tag(&self) -> String {
        format!("{} {} {}", self.name, self.priority, self.expression)
    }

    /// The oldest version that can express it.
    pub fn version(&self) -> &'static str {
        VERSIONS[usize::from(self.expression.contains("&&") || self.expression.contains("||"))]
    }
}
