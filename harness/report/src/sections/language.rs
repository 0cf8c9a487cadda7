//! The languages of the first page.

use tandem_results::harm::Harm;

use crate::feature::Feature;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Language {
    English,
    Chinese,
}

/// Formats the English or the Chinese sentence, with the variables that it names.
macro_rules! say {
    ($language:expr, $english:literal, $chinese:literal $(,)?) => {
        match $language {
            $crate::sections::language::Language::English => std::fmt::format(format_args!($english)),
            $crate::sections::language::Language::Chinese => std::fmt::format(format_args!($chinese)),
        }
    };
}
pub(crate) use say;

impl Language {
    pub(crate) fn pick<'a>(self, english: &'a str, chinese: &'a str) -> &'a str {
        if self == Self::English { english } else { chinese }
    }

    /// Joins the parts of an enumeration.
    pub(crate) fn list(self, parts: &[impl AsRef<str>]) -> String {
        parts.iter().map(AsRef::as_ref).collect::<Vec<_>>().join(self.pick(", ", "、"))
    }

    pub(crate) fn harm(self, harm: Harm) -> &'static str {
        let chinese = match harm {
            Harm::MissingPermissionCheck => "未检查权限",
            Harm::LostDeletion => "删除未生效",
            Harm::Denied => "拒绝访问",
            Harm::Failure => "请求失败",
            Harm::WrongData => "数据不同",
            Harm::Lenient => "接受了无效请求",
            Harm::Minor => "影响很小",
        };
        self.pick(harm.name(), chinese)
    }

    pub(crate) fn feature(self, feature: Feature) -> &'static str {
        match feature {
            Feature::Discovery => self.pick("Discovery", "服务发现"),
            Feature::Configurations => self.pick("Configurations", "配置管理"),
            Feature::GrayReleases => self.pick("Gray releases", "灰度发布"),
            Feature::Authentication => self.pick("Authentication", "鉴权"),
            Feature::Console => self.pick("Console", "控制台"),
            Feature::Ai => self.pick("AI: MCP and agents", "AI：MCP 与 Agent"),
            Feature::Locks => self.pick("Locks", "分布式锁"),
            Feature::Operations => self.pick("Operations and connections", "运维与连接"),
        }
    }

    /// The label of a figure. One without a translation stays in English.
    pub(crate) fn figure(self, label: &str) -> &str {
        let chinese = match label {
            "Sync latency" => "节点间同步延迟",
            "Push latency" => "推送延迟",
            "Configuration notification latency" => "配置变更通知延迟",
            "Burst convergence" => "突发注册的收敛时间",
            "Registration throughput" => "注册吞吐量",
            "Heartbeat throughput" => "心跳吞吐量",
            "Query throughput" => "查询吞吐量",
            "Persistent write throughput" => "持久化写入吞吐量",
            "Configuration publish throughput" => "配置发布吞吐量",
            "Configuration read throughput" => "配置读取吞吐量",
            "Memory per node, idle" => "单节点内存（空载）",
            "Start-up time" => "启动时间",
            _ => label,
        };
        self.pick(label, chinese)
    }
}
