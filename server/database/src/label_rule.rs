//! The rule of a gray release by labels, as the tables keep it.
//!
//! [`GRAY`](crate::layout::GRAY) has it as the type `tagv2` of Nacos. The embedded database keeps such a release among
//! the tag releases, with the rule in the place of the tag. No tag of a client has a blank, so the two never collide.

/// The `type` of such a rule in the column `gray_rule`.
pub const TYPE: &str = "tagv2";
/// Its versions: one term, and terms that are joined by `&&` and `||`.
pub const VERSIONS: [&str; 2] = ["1.0.0", "1.1.0"];

/// The clients that get a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LabelRule<'a> {
    /// The name of the release, without blanks. A configuration has one release per name.
    pub name: &'a str,
    /// Of several matching rules, the one with the highest priority counts.
    pub priority: i32,
    /// The labels that a client must have, such as `zone=a,b&&env=test`.
    pub expression: &'a str,
}

impl<'a> LabelRule<'a> {
    /// A rule, unchecked.
    pub fn new(name: &'a str, priority: i32, expression: &'a str) -> Self {
        LabelRule { name, priority, expression }
    }

    /// The rule that a tag stands for. `None` for the tag of a client.
    pub fn of_tag(tag: &'a str) -> Option<Self> {
        let (name, rest) = tag.split_once(' ')?;
        let (priority, expression) = rest.split_once(' ')?;
        Some(LabelRule { name, priority: priority.parse().ok()?, expression })
    }

    /// The tag that stands for this rule.
    pub fn tag(&self) -> String {
        format!("{} {} {}", self.name, self.priority, self.expression)
    }

    /// The oldest version that can express it.
    pub fn version(&self) -> &'static str {
        VERSIONS[usize::from(self.expression.contains("&&") || self.expression.contains("||"))]
    }
}
