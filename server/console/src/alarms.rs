//! The banners about the node and its cluster, in both languages.

use minijinja::{Value, context};
use tandem_cluster::member::MemberState;
use tandem_common::telemetry::alarm::Alarm;

use crate::visit::Visit;

/// What an alarm means for users, in English and Chinese.
fn meaning(alarm: Alarm) -> [&'static str; 2] {
    match alarm {
        Alarm::NoQuorum => [
            "The cluster has no quorum. Persistent data cannot change until a majority of the members is running \
             again.",
            "集群未达到法定人数。在多数成员恢复运行之前，无法修改持久数据。",
        ],
        Alarm::CutOff => [
            "This node cannot reach the Raft leader, and redirects its clients to other members.",
            "此节点与 Raft Leader 失去联系，正在将客户端转交给其他成员。",
        ],
        Alarm::Isolated => [
            "This node does not receive the instances of most members.",
            "此节点缺少多数成员上的实例，服务列表可能不完整。",
        ],
        Alarm::Storage => ["This node cannot store changes. Check its disk.", "此节点无法保存变更，请检查磁盘。"],
        Alarm::Database => {
            ["The database does not respond. Configurations cannot change.", "数据库无响应，无法修改配置。"]
        }
        Alarm::DiskLow => ["The disk of this node is nearly full.", "此节点的磁盘空间即将用尽。"],
        Alarm::ForeignMember => ["A listed member cannot be part of this cluster.", "成员列表中有节点无法加入此集群。"],
        Alarm::OtherVersion => ["The members emulate different Nacos versions.", "各成员所对应的 Nacos 版本不一致。"],
        Alarm::OtherSettings => {
            ["The members differ in settings that must be the same.", "各成员必须一致的设置存在差异。"]
        }
        Alarm::OldRelease => {
            ["A member runs a Tandem release that is too old for this node.", "有成员运行的版本过旧。"]
        }
        Alarm::Unreadable => ["Some stored data cannot be read.", "部分存储的数据无法读取。"],
        Alarm::StaleRights => {
            ["Users and permissions may be out of date on this node.", "此节点上的用户和权限可能已过期。"]
        }
        Alarm::Certificate => ["A certificate needs attention.", "有证书需要处理。"],
        Alarm::Locks => ["This node does not serve locks.", "此节点无法提供锁服务。"],
    }
}

/// The present banners, the worst first.
pub(crate) fn banners(visit: &Visit<'_>) -> Value {
    let banner = |[english, chinese]: [&str; 2], detail: &str, is_bad: bool| {
        context! { sentence => visit.say(english, chinese), detail, is_bad }
    };
    let alarms = visit.host.alarms();
    let mut all: Vec<_> = alarms.iter().map(|(alarm, cause)| banner(meaning(*alarm), cause, true)).collect();
    if let Some(status) = visit.host.unready_status().filter(|_| alarms.is_empty()) {
        all.push(banner(["This node is not ready for clients.", "此节点尚未就绪，无法服务客户端。"], status, true));
    }
    let members = visit.host.members().all();
    let silent = members.iter().filter(|member| matches!(member.state, MemberState::Suspicious | MemberState::Down));
    let addresses: Vec<_> = silent.map(|member| member.address.as_str()).collect();
    if !addresses.is_empty() {
        let (listed, quorum, size) = (addresses.join(", "), members.len() / 2 + 1, members.len());
        let english = format!(
            "No response from {listed}. Clients move to the other members. Changes need {quorum} of the {size} members."
        );
        let chinese = format!("{listed} 无响应。客户端会转到其他成员。变更需要 {size} 个成员中的 {quorum} 个在线。");
        all.push(banner([&english, &chinese], "", false));
    }
    all.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::is_chinese;

    #[test]
    fn every_alarm_has_a_chinese_text() {
        for alarm in Alarm::ALL {
            assert_eq!(meaning(alarm).map(is_chinese), [false, true], "{alarm:?}");
        }
    }
}
