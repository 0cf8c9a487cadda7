//! All property keys that this node knows: those with an effect, and those of official nodes without effect here.

/// The effect of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Use {
    /// The key has its official effect. The text is its line in `--help`.
    Honoured(&'static str),
    /// The key is accepted without effect, for this reason.
    Ignored(&'static str),
}

use Use::{Honoured, Ignored};

use super::layers::is_same_key;

const CONFIG: &str = "the configuration service of this node needs no such setting";
const CONSENSUS: &str = "the consensus of this node needs no such setting";
const AGENT: &str = "no User-Agent opens this node";
const ISTIO: &str = "nothing is served to Istio, which dropped the protocol of this module in 2021";
const SPRING: &str = "official nodes read it only without nacos.core.auth.system.type";
const AT_ONCE: &str = "changes are sent at once";
const JVM: &str = "concerns the Java runtime";
const MODULE: &str = "belongs to a module this node does not have";

/// The keys in the order of `--help`. A name that ends with `.` or `[` stands for all keys with this beginning.
pub const KEYS: &[(&str, Use)] = &[
    ("server.port", Honoured("HTTP port [8848]")),
    ("server.address", Honoured("address to listen on [all]")),
    ("server.max-http-header-size", Honoured("longest request line with headers, as bytes, KB or MB [512KB]")),
    ("server.servlet.context-path", Honoured("context path, also written contextPath [/nacos]")),
    ("nacos.home", Honoured("directory with conf/ and data/ [~/nacos]")),
    ("nacos.standalone", Honoured("run as a single node without members [false]")),
    ("nacos.functionMode", Honoured("all or naming [all]")),
    ("nacos.server.ip", Honoured("address of this node in the member lists of its peers")),
    ("nacos.inetutils.ip-address", Honoured("the same, used if nacos.server.ip is not set")),
    ("nacos.inetutils.prefer-hostname-over-ip", Honoured("use the host name instead of an address [false]")),
    ("nacos.preferHostnameOverIp", Honoured("the same [false]")),
    ("nacos.inetutils.use-only-site-local-interfaces", Honoured("only private IPv4 addresses [false]")),
    ("nacos.inetutils.preferred-networks", Honoured("prefixes or expressions of addresses to choose from")),
    ("nacos.inetutils.preferred-networks[", Honoured("the same, one by one")),
    ("nacos.inetutils.ignored-interfaces", Honoured("expressions of interface names to leave out")),
    ("nacos.inetutils.ignored-interfaces[", Honoured("the same, one by one")),
    ("nacos.member.list", Honoured("members, comma-separated, while conf/cluster.conf does not exist")),
    ("nacos.core.member.lookup.type", Honoured("file or address-server [file if there is a list]")),
    ("nacos.core.member.fail-access-cnt", Honoured("failed reports after which a member is DOWN [3]")),
    ("nacos.core.address-server.retry", Honoured("attempts at start [5]")),
    ("address.server.domain", Honoured("address server, host")),
    ("address.server.port", Honoured("address server, port [8080]")),
    ("address.server.url", Honoured("address server, path [CONTEXT/serverlist]")),
    ("maxHealthCheckFailCount", Honoured("failed polls after which the address server counts as unhealthy [12]")),
    ("nacos.http.timeout", Honoured("timeout between members, ms; reading gets half [5000]")),
    ("nacos.naming.expireInstance", Honoured("remove instances without beats [true]")),
    ("nacos.naming.empty-service.auto-clean", Honoured("remove empty services [true]")),
    ("nacos.naming.empty-service.clean.initial-delay-ms", Honoured("time until the first search, ms [50000]")),
    ("nacos.naming.empty-service.clean.period-time-ms", Honoured("time between two searches, ms [30000]")),
    ("nacos.naming.data.warmup", Honoured("serve clients only after the lists of a peer were loaded [false]")),
    ("nacos.naming.distro.batchSyncKeyCount", Honoured("services per message to a peer [1000]")),
    ("nacos.naming.distro.syncRetryDelay", Honoured("longest pause before a failed push is repeated, ms [5000]")),
    ("nacos.naming.distro.loadDataRetryDelayMillis", Honoured("pause before a failed load is repeated, ms [30000]")),
    ("nacos.core.protocol.distro.data.verify_interval_ms", Honoured("time between checksums to peers, ms [5000]")),
    (
        "spring.datasource.platform",
        Honoured("mysql keeps configurations in a MySQL or MariaDB server, nothing with the persistent data"),
    ),
    ("db.num", Honoured("number of MySQL servers; the first that takes writes is used [1]")),
    ("db.url.0", Honoured("JDBC URL of the first one, jdbc:mysql://HOST:PORT/DATABASE")),
    ("db.url.", Honoured("those of the others")),
    ("db.user", Honoured("the user there")),
    ("db.user.", Honoured("the user at one server")),
    ("db.password", Honoured("the user's password")),
    ("db.password.", Honoured("the password at one server")),
    ("nacos.config.retention.days", Honoured("days that former versions of configurations are kept [30]")),
    ("nacos.core.auth.enabled", Honoured("callers must log in; needs a key for tokens [false]")),
    ("nacos.core.auth.system.type", Honoured("nacos, the only kind [nacos]")),
    (
        "nacos.core.auth.default.token.secret.key",
        Honoured(
            "key that tokens are signed with, in Base64, the same at all members; `openssl rand -base64 32` makes one",
        ),
    ),
    ("nacos.core.auth.default.token.expire.seconds", Honoured("how long tokens are valid, s [18000]")),
    (
        "nacos.core.auth.caching.enabled",
        Honoured("read users and permissions every 15 s; false: at each request [true]"),
    ),
    ("nacos.core.auth.server.identity.key", Honoured("header that marks requests between members")),
    ("nacos.core.auth.server.identity.value", Honoured("its value")),
    ("management.endpoints.web.exposure.include", Honoured("* or prometheus opens /actuator/prometheus [health,info]")),
    ("management.endpoints.web.exposure.exclude", Honoured("closes endpoints again")),
    (
        "nacos.core.protocol.raft.data.snapshot_interval_secs",
        Honoured("time between snapshots of persistent data, s; 0: none [1800]"),
    ),
    (
        "nacos.core.protocol.raft.data.election_timeout_ms",
        Honoured("time without a leader until an election, ms; at least 5000 with official members [5000]"),
    ),
    (
        "nacos.core.protocol.raft.data.rpc_request_timeout_ms",
        Honoured("timeout of a persistent write at the leader, ms [5000]"),
    ),
    ("tandem.grpc", Honoured("serve clients from 2.0 on at server.port + 1000 [true]")),
    ("nacos.remote.server.rpc.tls.enableTls", Honoured("offer TLS to clients from 2.0 on [false]")),
    (
        "nacos.remote.server.rpc.tls.certChainFile",
        Honoured("PEM file with the certificate of this node and its issuers"),
    ),
    (
        "nacos.remote.server.rpc.tls.certPrivateKey",
        Honoured("PEM file with the key of that certificate, without a password"),
    ),
    ("nacos.remote.server.rpc.tls.compatibility", Honoured("also serve clients without TLS [true]")),
    ("nacos.remote.server.rpc.tls.mutualAuthEnable", Honoured("require a certificate of clients that use TLS [false]")),
    (
        "nacos.remote.server.rpc.tls.trustCollectionCertFile",
        Honoured("PEM file with the issuers of client certificates"),
    ),
    ("nacos.remote.server.rpc.tls.trustAll", Honoured("do not check client certificates [false]")),
    ("nacos.remote.server.rpc.tls.protocols", Honoured("allowed versions, comma-separated [TLSv1.2,TLSv1.3]")),
    ("nacos.remote.server.rpc.tls.ciphers", Honoured("allowed cipher suites by Java's names, comma-separated [all]")),
    (
        "tandem.peer.stream",
        Honoured("send only changes, and forward writes in batches, between Tandem nodes; false: plain Distro [true]"),
    ),
    (
        "tandem.peer.trusted",
        Honoured(
            "addresses and networks that may call as members and operators besides the members' own, comma-separated; \
             all: everybody, as at official nodes [none]",
        ),
    ),
    (
        "tandem.auth.password",
        Honoured(
            "password that the user nacos gets in place of the default one, which counts only on the hosts of members",
        ),
    ),
    (
        "tandem.console",
        Honoured(
            "official console to serve: a nacos-console jar, or the folder of an unpacked distribution [a status page]",
        ),
    ),
    ("tandem.log.format", Honoured("text or json [text]")),
    ("tandem.log.level", Honoured("error, warn, info, debug, trace, or per module [info]")),
    ("nacos.naming.distro.taskDispatchPeriod", Ignored(AT_ONCE)),
    ("nacos.core.protocol.distro.data.", Ignored("the nacos.naming.distro keys win, as in official nodes")),
    ("nacos.core.protocol.raft.", Ignored(CONSENSUS)),
    ("nacos.naming.use-new-raft.first", Ignored(CONSENSUS)),
    ("nacos.core.auth.enable.userAgentAuthWhite", Ignored(AGENT)),
    ("nacos.security.ignore.urls", Ignored(SPRING)),
    ("nacos.core.member.meta.", Ignored("official nodes drop them, too")),
    ("nacos.core.snowflake.worker-id", Ignored("the database numbers its rows")),
    ("nacos.config.", Ignored(CONFIG)),
    ("db.pool.config.", Ignored("the connections to the database need no such setting")),
    ("embeddedStorage", Ignored("the embedded database is used wherever no server is named")),
    ("nacos.remote.server.rpc.tls.sslProvider", Ignored(JVM)),
    ("nacos.remote.server.rpc.tls.sslContextRefresher", Ignored("certificates are read at the start")),
    ("nacos.remote.server.rpc.tls.certPrivateKeyPassword", Ignored("only keys without a password are read")),
    ("nacos.cmdb.", Ignored(MODULE)),
    ("nacos.istio.", Ignored(ISTIO)),
    ("nacos.console.", Ignored(MODULE)),
    ("nacos.core.notify.", Ignored(JVM)),
    ("nacos.core.inet.auto-refresh", Ignored("has no effect in official nodes either")),
    ("nacos.member-change-event.queue.size", Ignored(JVM)),
    ("nacos.watch-file.max-dirs", Ignored(JVM)),
    ("nacos.logging.", Ignored(JVM)),
    ("nacos.logs.path", Ignored("the log goes to standard output")),
    ("nacos.local.ip", Ignored(JVM)),
    ("nacos.mode", Ignored("official nodes set it themselves")),
    ("nacos.version", Ignored("official nodes set it themselves")),
];

/// The effect of a key. `None` for an unknown key.
pub fn usage(key: &str) -> Option<Use> {
    let exact = KEYS.iter().find(|(name, _)| is_same_key(name, key));
    let family = || KEYS.iter().filter(|(name, _)| name.ends_with(['.', '['])).find(|(name, _)| key.starts_with(name));
    exact.or_else(family).map(|(_, usage)| *usage)
}

/// The known key that is most similar to an unknown one, if it is similar enough.
pub fn nearest(wrong: &str) -> Option<&'static str> {
    /// Keys with more differences count as different.
    const SLIPS_MAX: usize = 3;
    within(wrong, SLIPS_MAX)
}

/// The honoured key that is most similar to an unknown one. Spring has hundreds of keys that this node ignores on
/// purpose, so the match must be close.
pub fn nearest_honoured(wrong: &str) -> Option<&'static str> {
    within(wrong, 2).filter(|right| matches!(usage(right), Some(Honoured(_))))
}

fn within(wrong: &str, slips_max: usize) -> Option<&'static str> {
    let lower = wrong.to_lowercase();
    let exact_names = KEYS.iter().map(|(name, _)| *name).filter(|name| !name.ends_with(['.', '[']));
    exact_names
        .filter_map(|name| Some((slips(&lower, &name.to_lowercase(), slips_max)?, name)))
        .min_by_key(|(slips, _)| *slips)
        .map(|(_, name)| name)
}

/// The number of slips between two names. `None` if there are more than `max`. Most names differ in length by more, so they
/// are not compared by letters, which would take long before each start.
pub(super) fn slips(left: &str, right: &str, max: usize) -> Option<usize> {
    let may_be_near = left.chars().count().abs_diff(right.chars().count()) <= max;
    may_be_near.then(|| strsim::damerau_levenshtein(left, right)).filter(|slips| *slips <= max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_leads_to_the_right_key() {
        assert_eq!(nearest("nacos.naming.expireinstance"), Some("nacos.naming.expireInstance"));
        assert_eq!(nearest("nacos.memebr.list"), Some("nacos.member.list"));
        assert_eq!(nearest("tandem.log.levle"), Some("tandem.log.level"));
        assert_eq!(nearest("nacos.something.else.entirely"), None);
        assert_eq!(nearest_honoured("server.prot"), Some("server.port"));
        assert_eq!(nearest_honoured("server.ssl.port"), None);
    }

    #[test]
    fn an_exact_key_wins_over_its_family() {
        assert!(matches!(usage("nacos.core.auth.enabled"), Some(Honoured(_))));
        assert_eq!(usage("nacos.istio.mcp.server.enabled"), Some(Ignored(ISTIO)));
        assert!(matches!(usage("nacos.inetutils.preferred-networks[3]"), Some(Honoured(_))));
        assert_eq!(usage("nacos.core.auth"), None);
        assert_eq!(usage("nacos.naming.expireinstance"), None);
    }
}
