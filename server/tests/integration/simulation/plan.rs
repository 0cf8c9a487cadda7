//! Derives the properties of a world from its seed.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};

use super::network::Port;

/// A kind of fault. Each world has some of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A node is cut off from all others.
    Isolate,
    /// The nodes are divided into two groups.
    Split,
    /// Messages from one node to another are lost.
    OneWay,
    /// A node is killed, and started again later.
    Crash,
    /// A node is killed, and started again at once.
    Restart,
    /// A node is suspended, and continues later.
    Pause,
    /// Requests and answers of a node are slow.
    Slow,
    /// A node is removed from the member list and stopped. Later it is added and started again.
    Replace,
    /// Clients cannot reach a node, but other nodes can.
    Clients,
    /// A node hands its services over and stops. Later it starts again.
    Leave,
    /// A node is removed from the lists of the others and keeps running for longer than instances live without a beat.
    Unlist,
    /// A node starts again, and does not get ready for that long.
    Unready,
    /// Calls to one port are lost: those of a node, those to it, or both. That may outlast instances and their settings.
    OnePort(Port),
}

impl Kind {
    /// Whether the fault changes what every node reaches.
    pub(super) fn concerns_all(self) -> bool {
        matches!(self, Kind::Split | Kind::Replace | Kind::Unlist)
    }
}

/// Worlds from this seed on have [one victim](Plan::with_one_victim).
pub(super) const ONE_VICTIM: u64 = 1_000_000;
/// Worlds from this seed on have [partitions by port](Plan::with_ports) instead.
pub(super) const BY_PORT: u64 = 2_000_000;

/// Each seed plus this one makes the same world in a cluster that [came from Nacos 2.x](Plan::of_nacos_2).
pub(super) const OF_NACOS_2: u64 = 10_000_000;

const KINDS: [Kind; 9] = [
    Kind::Isolate,
    Kind::Split,
    Kind::OneWay,
    Kind::Crash,
    Kind::Restart,
    Kind::Pause,
    Kind::Slow,
    Kind::Replace,
    Kind::Clients,
];

/// Sizes, speeds and faults of a world. Chances are per mille, times in ms.
#[derive(Debug, Clone)]
pub(super) struct Plan {
    pub(super) nodes: usize,
    /// Number of services. The clients of the first one never leave.
    pub(super) services: usize,
    pub(super) clients: usize,
    pub(super) kinds: Vec<Kind>,
    /// Whether each node speaks the stream.
    pub(super) stream: Vec<bool>,
    pub(super) batch_keys_max: usize,
    /// How far the clock of each node is ahead of that of the first node.
    pub(super) clocks_ahead_ms: Vec<i64>,
    pub(super) lost: u32,
    pub(super) broken: u32,
    pub(super) delay_ms_max: u64,
    /// Chance of a request that takes so long that others overtake it.
    pub(super) late: u32,
    pub(super) late_ms_max: u64,
    /// Whether nodes notice that a caller stopped waiting.
    pub(super) hang_ups: bool,
    pub(super) fault_pause_ms_max: u64,
    pub(super) fault_ms_max: u64,
    /// Whether clients ask another server every time. Otherwise they stay with a server that answers.
    pub(super) roaming: bool,
    /// Longest stay of a client that leaves, ms.
    pub(super) stay_ms_max: u64,
    pub(super) cleaning: bool,
    pub(super) troubled_ms: u64,
    /// Whether the members find each other, as by DNS. Otherwise they have a list.
    pub(super) discovery: bool,
    /// Number of clients with a connection.
    pub(super) connected: usize,
    /// Whether a further connection registers the address of the first of them now and then.
    pub(super) has_passer_by: bool,
    /// Whether nodes of a cluster from Nacos 2.x may start without the stream, as when an official member returns.
    pub(super) officials_return: bool,
    /// Number of nodes that faults strike, from the first one on.
    pub(super) victims: usize,
    /// Whether the cluster came from Nacos 2.x.
    pub(super) is_of_nacos_2: bool,
}

impl Plan {
    pub(super) fn draw(rng: &mut SmallRng) -> Self {
        let nodes = [2, 3, 3, 3, 3, 4, 5][rng.random_range(0..7)];
        let mut kinds = KINDS.to_vec();
        kinds.shuffle(rng);
        kinds.truncate(rng.random_range(1..=4));
        let all_stream = rng.random_bool(0.7);
        let stream = (0..nodes).map(|_| all_stream || rng.random_bool(0.5)).collect();
        let skewed = rng.random_bool(0.15);
        let clocks_ahead_ms =
            (0..nodes).map(|node| if skewed && node > 0 { rng.random_range(-2_000..=2_000) } else { 0 }).collect();
        let mut one_of = |choices: &[u64]| choices.choose(rng).copied().unwrap_or_default();
        let mut plan = Plan {
            nodes,
            services: one_of(&[1, 2, 3, 5]) as usize,
            clients: one_of(&[2, 4, 8]) as usize,
            kinds,
            stream,
            batch_keys_max: one_of(&[1, 2, 1_000]) as usize,
            clocks_ahead_ms,
            lost: one_of(&[0, 0, 5, 30]) as u32,
            broken: one_of(&[0, 0, 5, 30]) as u32,
            delay_ms_max: one_of(&[1, 3, 20, 100]),
            late: one_of(&[0, 20, 100]) as u32,
            late_ms_max: one_of(&[300, 1_500, 6_000]),
            hang_ups: one_of(&[0, 1]) == 1,
            fault_pause_ms_max: one_of(&[1_500, 4_000, 12_000]),
            fault_ms_max: one_of(&[800, 4_000, 12_000, 25_000]),
            roaming: one_of(&[0, 1]) == 1,
            stay_ms_max: one_of(&[8_000, 20_000, 40_000]),
            cleaning: one_of(&[0, 1]) == 1,
            troubled_ms: one_of(&[25_000, 40_000, 60_000]),
            discovery: all_stream && one_of(&[0, 0, 0, 1]) == 1,
            connected: 0,
            has_passer_by: false,
            officials_return: false,
            victims: nodes,
            is_of_nacos_2: false,
        };
        let of_platforms = [Kind::Leave, Kind::Unlist, Kind::Unready];
        plan.kinds.extend(of_platforms.into_iter().filter(|_| all_stream && one_of(&[0, 0, 1]) == 1));
        plan.connected = one_of(&[2, 4, 6]) as usize;
        plan.has_passer_by = one_of(&[0, 1]) == 1;
        plan.officials_return = all_stream && one_of(&[0, 0, 0, 1]) == 1;
        plan
    }

    /// The same with long faults of one node alone, which the other nodes and their clients must not notice.
    pub(super) fn with_one_victim(mut self) -> Self {
        self.kinds.retain(|kind| !kind.concerns_all());
        self.kinds.push(Kind::Pause);
        self.stream.fill(true);
        let fault_ms_max = 25_000;
        Plan { victims: 1, lost: 0, late: 0, officials_return: false, fault_pause_ms_max: 25_000, fault_ms_max, ..self }
    }

    /// The same with long partitions of single ports among its faults.
    pub(super) fn with_ports(mut self) -> Self {
        self.kinds.extend([Port::Http, Port::Http, Port::Raft].map(Kind::OnePort));
        self.stream.fill(true);
        Plan { officials_return: false, cleaning: true, fault_pause_ms_max: 40_000, troubled_ms: 100_000, ..self }
    }

    /// The same in a cluster that came from Nacos 2.x. A node without the stream speaks only the official protocol there.
    pub(super) fn of_nacos_2(self) -> Self {
        Plan { is_of_nacos_2: true, discovery: false, ..self }
    }

    /// Whether a member may speak only the protocol of Nacos 2.x. That promises agreement in the end, and nothing before.
    pub(super) fn may_own_by_address(&self) -> bool {
        self.is_of_nacos_2 && (self.officials_return || self.stream.contains(&false))
    }

    /// The largest difference between two clocks.
    pub(super) fn skew_ms(&self) -> u64 {
        let (least, most) = (self.clocks_ahead_ms.iter().min(), self.clocks_ahead_ms.iter().max());
        most.zip(least).map_or(0, |(most, least)| most.abs_diff(*least))
    }
}
