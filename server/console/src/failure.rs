//! Why a page or an action failed, in both languages. The errors of the services are told by their types. Their own texts are
//! those of the APIs, and appear only as a detail.

use minijinja::{Value, context};
use tandem_ai::error::{AiError, Code};
use tandem_auth::Denied;
use tandem_auth::manage::{InvalidChange, UserChangeError};
use tandem_config::error::ConfigError;
use tandem_config::permitted::AccessError;
use tandem_database::DatabaseError;
use tandem_naming::error::NamingError;
use tandem_naming_service::edits::ReplaceMetadataError;
use tandem_naming_service::rules::Rejection;
use tandem_naming_service::services::ServiceError;

use crate::render::shortened;

/// Maximum characters of a detail.
const DETAIL_CHARS_MAX: usize = 2_000;

/// A failure with its HTTP status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub(crate) status: u16,
    english: String,
    chinese: String,
    detail: String,
    /// The values for the macro `conflict` of the templates.
    pub(crate) conflict: Option<Value>,
}

/// Whether a text has a Chinese character.
pub(crate) fn is_chinese(text: &str) -> bool {
    text.contains(|character| ('\u{4e00}'..='\u{9fff}').contains(&character))
}

impl Failure {
    /// A failure with this HTTP status, and a sentence in each language.
    pub fn new(status: u16, english: impl Into<String>, chinese: impl Into<String>) -> Self {
        let (english, chinese) = (english.into(), chinese.into());
        debug_assert!(is_chinese(&chinese), "{english:?} has no Chinese text");
        Failure { status, english, chinese, detail: String::new(), conflict: None }
    }

    /// A failure of an API that the node has called for the console.
    pub fn of_api(status: u16, cause: String) -> Self {
        match status {
            403 => Denied::NotAllowed.into(),
            413 => Failure::new(413, "The upload is too large.", "上传的文件过大。").because(cause),
            429 => Failure::new(429, "The node is busy. Try again later.", "节点繁忙，请稍后再试。").because(cause),
            ..500 => Failure::new(status, "The request is not valid.", "请求无效。").because(cause),
            _ => Failure::unavailable(cause),
        }
    }

    /// Adds the technical cause.
    #[must_use]
    pub fn because(self, cause: impl ToString) -> Self {
        Failure { detail: shortened(&cause.to_string(), DETAIL_CHARS_MAX), ..self }
    }

    pub(crate) fn invalid(english: impl Into<String>, chinese: impl Into<String>) -> Self {
        Failure::new(400, english, chinese)
    }

    pub(crate) fn absent(english: impl Into<String>, chinese: impl Into<String>) -> Self {
        Failure::new(404, english, chinese)
    }

    pub(crate) fn unknown_action() -> Self {
        Failure::invalid("This page has no such action.", "此页面没有该操作。")
    }

    pub(crate) fn unregistered() -> Self {
        Failure::absent("This service or instance is not registered.", "该服务或实例未注册。")
    }

    fn unavailable(cause: impl ToString) -> Self {
        let english = "The node cannot do this now, because the cluster has no quorum, or a member or the database \
            does not respond. Your change may still take effect, so check before you repeat it.";
        let chinese =
            "节点暂时无法完成此操作：集群未达到法定人数，或者某个成员或数据库无响应。变更仍可能生效，重试前请先确认。";
        Failure::new(503, english, chinese).because(cause)
    }

    fn unfit(cause: impl ToString) -> Self {
        Failure::invalid("The database cannot store this input.", "存储无法保存此输入。").because(cause)
    }

    /// Names what the failure is about.
    pub(crate) fn about(self, subject: &str) -> Self {
        Failure {
            english: format!("{subject}: {}", self.english),
            chinese: format!("{subject}：{}", self.chinese),
            ..self
        }
    }

    /// The same cause with other sentences.
    pub(crate) fn reworded(self, english: &str, chinese: &str) -> Self {
        Failure::new(self.status, english, chinese).because(self.detail)
    }

    pub(crate) fn sentence(&self, is_chinese: bool) -> &str {
        if is_chinese { &self.chinese } else { &self.english }
    }

    pub(crate) fn shown(&self, is_chinese: bool) -> Value {
        context! { sentence => self.sentence(is_chinese), detail => &self.detail }
    }
}

impl From<DatabaseError> for Failure {
    fn from(error: DatabaseError) -> Self {
        if error.is_unfit() { Failure::unfit(error) } else { Failure::unavailable(error) }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        match error {
            ConfigError::Illegal(cause) | ConfigError::Refused(cause) => {
                Failure::invalid("This cluster does not accept such a configuration.", "此集群不接受该配置。")
                    .because(cause)
            }
            ConfigError::Database(error) => error.into(),
        }
    }
}

impl From<AccessError> for Failure {
    fn from(error: AccessError) -> Self {
        error.convert()
    }
}

impl From<AiError> for Failure {
    fn from(error: AiError) -> Self {
        error.convert(|Code { status, .. }, cause| {
            let (english, chinese) = match status {
                404 => ("This entry or version does not exist.", "该条目或版本不存在。"),
                409 => ("This name or version already exists.", "该名称或版本已存在。"),
                ..500 => ("The registry does not accept this entry.", "注册中心不接受该条目。"),
                _ => ("The stored entry is damaged.", "存储的条目已损坏。"),
            };
            Failure::new(status, english, chinese).because(cause)
        })
    }
}

impl From<NamingError> for Failure {
    fn from(error: NamingError) -> Self {
        match error {
            NamingError::Nacos(404, _) => Failure::unregistered().because(error),
            NamingError::Illegal(_) | NamingError::Nacos(..500, _) => {
                Failure::invalid("The service does not accept this change.", "该服务不接受此变更。").because(error)
            }
            _ => Failure::unavailable(error),
        }
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        let (english, chinese) = match rejection {
            Rejection::Failed(error) => return error.into(),
            Rejection::Parameter(_) => {
                ("A name or address has an illegal character, or is too long.", "名称或地址含有非法字符，或长度超限。")
            }
            Rejection::Instance(_) => {
                ("The settings of this instance contradict each other.", "该实例的设置相互矛盾。")
            }
            Rejection::Kind(_) => (
                "A service has either ephemeral or persistent instances.",
                "一个服务只能包含临时实例或持久实例中的一种。",
            ),
            Rejection::MixedCluster(_) => (
                "The cluster has a Nacos 1.4 member, which cannot store this change.",
                "集群中的 Nacos 1.4 成员无法保存此变更。",
            ),
        };
        Failure::invalid(english, chinese).because(rejection)
    }
}

impl From<ReplaceMetadataError> for Failure {
    fn from(error: ReplaceMetadataError) -> Self {
        match error {
            ReplaceMetadataError::RegisteredKey(key) => Failure::invalid(
                format!("The client has registered the key {key:?}. You can change its value, but not remove it."),
                format!("键 {key:?} 由客户端注册，可以修改它的值，但不能删除。"),
            ),
            ReplaceMetadataError::Rejected(rejection) => rejection.into(),
        }
    }
}

impl From<ServiceError> for Failure {
    fn from(error: ServiceError) -> Self {
        match error {
            ServiceError::Exists => Failure::invalid("This service already exists.", "此服务已存在。"),
            ServiceError::Unknown => Failure::unregistered(),
            ServiceError::InUse => Failure::invalid(
                "This service has instances. Remove them or stop their clients first.",
                "此服务仍有实例，请先删除实例或停止其客户端。",
            ),
            ServiceError::Failed(error) => error.into(),
        }
    }
}

impl From<InvalidChange> for Failure {
    fn from(refusal: InvalidChange) -> Self {
        match refusal {
            InvalidChange::UserExists(name) => {
                Failure::invalid("This user already exists.", "该用户已存在。").about(&name)
            }
            InvalidChange::NoUser(name) | InvalidChange::NoUserForRole(name) => {
                Failure::invalid("There is no such user.", "该用户不存在。").about(&name)
            }
            InvalidChange::NoRole(role) => Failure::invalid(
                "No user has this role. Assign the role to a user first.",
                "没有用户拥有该角色，请先为用户绑定。",
            )
            .about(&role),
            InvalidChange::CannotDeleteAdmin(name) => {
                Failure::invalid("An administrator cannot be deleted.", "不能删除管理员。").about(&name)
            }
            InvalidChange::ReservedRole => {
                Failure::invalid("The role ROLE_ADMIN cannot be assigned.", "不能授予角色 ROLE_ADMIN。")
            }
            InvalidChange::LastAdmin => Failure::invalid("One administrator must stay.", "必须保留至少一名管理员。"),
            InvalidChange::InDirectory(name) => {
                Failure::invalid("This password is managed in the LDAP directory.", "该密码由 LDAP 目录管理。")
                    .about(&name)
            }
            InvalidChange::EmptyPassword => Failure::invalid("The password is empty.", "密码不能为空。"),
            InvalidChange::KnownPassword(_) => Failure::invalid(
                "This password is publicly known. Choose another password.",
                "这是众所周知的默认密码，请换一个。",
            ),
            InvalidChange::NotAnOperator(_) => Failure::invalid(
                "Set the first password from the host of a member, or with tandem.auth.password.",
                "请在集群成员所在主机上设置初始密码，或使用 tandem.auth.password。",
            ),
            InvalidChange::InvalidValue(cause) => Failure::unfit(cause),
        }
    }
}

impl From<UserChangeError> for Failure {
    fn from(error: UserChangeError) -> Self {
        match error {
            UserChangeError::Illegal(refusal) => refusal.into(),
            UserChangeError::Failed(cause) => Failure::unavailable(cause),
        }
    }
}

impl From<Denied> for Failure {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::TooManyAttempts | Denied::Failed(_) => Failure::unavailable(denied.to_string()),
            Denied::UnknownUser => Failure::new(403, "The user name or the password is wrong.", "用户名或密码错误。"),
            Denied::TokenInvalid | Denied::TokenExpired => Failure::new(403, "Log in to continue.", "请登录后继续。"),
            Denied::NotAllowed | Denied::NoResource => {
                Failure::new(403, "You have no permission for this.", "没有执行此操作的权限。")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn sources(folder: &Path) -> Vec<String> {
        let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        paths
            .flat_map(|path| if path.is_dir() { sources(&path) } else { vec![std::fs::read_to_string(path).unwrap()] })
            .collect()
    }

    /// The English sentences in Rust code that no Chinese text follows.
    fn untranslated(source: &str) -> Vec<String> {
        let literal = regex::Regex::new(r##"(?s)//[^\n]*|'\\?.'|r#"(.*?)"#|"((?:[^"\\]|\\.)*)""##).unwrap();
        let sentence = regex::Regex::new(r"(?s)^[A-Z].* .*[.?]$").unwrap();
        let code = source.split("#[cfg(test)]").next().unwrap();
        let texts = literal.captures_iter(code).filter_map(|found| Some(found.get(1).or(found.get(2))?.as_str()));
        let texts: Vec<_> = texts.chain([""]).collect();
        let lacks_twin = |pair: &&[&str]| sentence.is_match(pair[0]) && !is_chinese(pair[0]) && !is_chinese(pair[1]);
        texts.windows(2).filter(lacks_twin).map(|pair| pair[0].to_owned()).collect()
    }

    #[test]
    fn every_sentence_in_the_code_has_a_chinese_one() {
        assert_eq!(untranslated(r#"new(400, "It is bad.", "It is bad."); new(400, "It is good.", "很好。")"#).len(), 2);
        let all = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
        assert!(all.len() > 20);
        assert_eq!(all.iter().flat_map(|source| untranslated(source)).collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    #[should_panic = "has no Chinese text"]
    fn a_failure_without_a_chinese_text_fails_the_test_that_meets_it() {
        Failure::invalid("No.", "No.");
    }
}
