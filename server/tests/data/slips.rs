//! An operator follows the manual, and skips one step, repeats it, or swaps it with the next. Whatever the nodes then
//! do, the ready ones agree, and the newest data is still on a disk.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use tandem_test_support::sweep;
use tandem_test_support::wait::{PATIENCE, until_ok};

use self::Step::{AwaitReady, Backup, Empty, List, Recover, Replace, Restore, Start, Stop};
use super::kinds::Kind;
use super::node::{Node, PROGRAM, files, start_cluster, text, tool};

at_both_kinds!(
    in_a_restore (nacos2 at night),
    in_a_recovery (nacos2 at night),
    in_scaling_up_and_down (nacos2 at night),
    in_an_upgrade (nacos2 at night),
    members_with_their_former_data_stop_beside_a_restored_node_in_any_order (nacos2 at night),
);

/// How long the operator waits for a node before going on.
const WAIT: Duration = Duration::from_secs(8);
/// Runs at the same time. They mostly wait.
const PARALLEL: usize = 3;

#[derive(Debug, Clone, Copy)]
enum Step {
    Stop(usize),
    Start(usize),
    AwaitReady(usize),
    /// Moves the folder `data` away.
    Empty(usize),
    Backup(usize),
    Restore(usize),
    Recover(usize),
    /// Writes the member list of a node.
    List(usize, &'static [usize]),
    /// Installs the present program.
    Replace(usize),
}

struct World {
    /// Three members, and a spare with their settings.
    nodes: Vec<Node>,
    backup: PathBuf,
    moved: usize,
}

impl World {
    /// The value `newest` is in the cluster and not in the backup.
    fn new(members: [Node; 3]) -> Self {
        let mut nodes = Vec::from(members);
        nodes.push(Node { flags: nodes[0].flags.clone(), ..Node::new() });
        nodes[3].save("conf/cluster.conf", fs::read(nodes[0].home.path().join("conf/cluster.conf")).unwrap());
        let backup = nodes[3].home.path().join("backup");
        nodes[0].store("app", "saved");
        nodes[0].run(&["backup", text(&backup)]);
        nodes[0].store("newest", "only-in-the-cluster");
        nodes[..3].iter().for_each(|node| node.until_stored("newest", "only-in-the-cluster"));
        World { nodes, backup, moved: 0 }
    }

    fn runs(&mut self, at: usize) -> bool {
        self.nodes[at].process.as_mut().is_some_and(|process| process.0.try_wait().unwrap().is_none())
    }

    /// The operator overlooks every refusal.
    fn take(&mut self, step: Step) {
        match step {
            Stop(at) => self.nodes[at].kill(),
            Start(at) if self.runs(at) => {}
            Start(at) => _ = self.nodes[at].start(),
            AwaitReady(at) => self.wait_for(&[at]),
            Empty(at) => {
                self.moved += 1;
                let node = &self.nodes[at];
                let _ = fs::rename(node.data(), node.home.path().join(format!("data.{}", self.moved)));
            }
            Backup(at) => _ = self.nodes[at].tool(&["backup", text(&self.backup.with_extension("later"))]),
            Restore(at) => _ = self.nodes[at].tool(&["restore", text(&self.backup), "--force"]),
            Recover(at) => _ = self.nodes[at].tool(&["recover"]),
            List(at, members) => {
                let list: String = members.iter().map(|it| format!("127.0.0.1:{}\n", self.nodes[*it].port)).collect();
                self.nodes[at].save("conf/cluster.conf", list);
            }
            Replace(at) => self.nodes[at].program = PROGRAM.into(),
        }
    }

    fn wait_for(&mut self, nodes: &[usize]) {
        let begun = Instant::now();
        while begun.elapsed() < WAIT && nodes.iter().any(|at| self.runs(*at) && !self.nodes[*at].is_ready()) {
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Each ready node gets a write, so that two clusters cannot agree by chance.
    fn check(&mut self, steps: &[Step]) {
        self.wait_for(&[0, 1, 2, 3]);
        for node in self.nodes.iter().filter(|node| node.is_ready()) {
            node.try_store("app", &format!("through-{}", node.port));
        }
        until_ok(PATIENCE, || {
            let ready = self.nodes.iter().filter(|node| node.is_ready());
            let served: Vec<_> =
                ready.map(|node| (node.port, ["app", "newest"].map(|name| node.stored(name)))).collect();
            let logs: String = self.nodes.iter().filter(|node| node.is_ready()).map(Node::log).collect();
            let agree = served.windows(2).all(|pair| pair[0].1 == pair[1].1);
            agree.then_some(()).ok_or_else(|| format!("ready nodes agree after {steps:?}: {served:?}\n{logs}"))
        });
        self.nodes.iter_mut().for_each(Node::kill);
        let all = self.nodes.iter().flat_map(|node| files(node.home.path()).into_keys());
        let depth = if self.nodes[0].is_of_nacos_2() { 3 } else { 2 };
        let mut folders =
            all.filter(|path| path.ends_with("log/reach")).map(|it| it.ancestors().nth(depth).unwrap().to_owned());
        let is_kept = folders.any(|it| tool(&["inspect", text(&it)], &[]).1.contains(&self.nodes[0].counted(2)));
        assert!(is_kept, "no copy has the newest data after {steps:?}");
    }
}

/// Runs the steps as they are, and with slips. `newest` is the status of that value after the right steps.
fn follow(manual: &[Step], members: impl Fn() -> [Node; 3] + Sync, ready: &[usize], newest: u16) {
    let mut slips = Vec::new();
    for at in 0..manual.len() {
        slips.push([&manual[..at], &manual[at + 1..]].concat());
        slips.push([&manual[..=at], &manual[at..]].concat());
        slips.extend(manual.get(at + 1).map(|next| [&manual[..at], &[*next, manual[at]], &manual[at + 2..]].concat()));
    }
    let seed = std::env::var("SLIPS_SEED").map_or(1, |seed| seed.parse().unwrap());
    let slips = sweep::sample(slips, 2, &mut SmallRng::seed_from_u64(seed));
    let runs = parking_lot::Mutex::new([None].into_iter().chain(slips.iter().map(Some)));
    let run = |slip: Option<&Vec<Step>>| {
        let (mut world, steps) = (World::new(members()), slip.map_or(manual, Vec::as_slice));
        steps.iter().for_each(|step| world.take(*step));
        for node in ready.iter().filter(|_| slip.is_none()).map(|at| &world.nodes[*at]) {
            node.until("the manual works", |node| node.is_ready() && node.stored("newest").0 == newest);
        }
        world.check(steps);
    };
    std::thread::scope(|scope| {
        for _ in 0..PARALLEL {
            scope.spawn(|| std::iter::from_fn(|| runs.lock().next()).for_each(run));
        }
    });
}

fn in_a_restore(kind: &Kind) {
    let manual = [Stop(0), Stop(1), Stop(2), Restore(0), Empty(1), Empty(2), Start(0), Start(1), Start(2)];
    follow(&manual, || kind.cluster(), &[0, 1, 2], 404);
}

fn in_a_recovery(kind: &Kind) {
    let manual = [Stop(0), Stop(1), Stop(2), Recover(0), Empty(1), Empty(2), Start(0), Start(1), Start(2)];
    follow(&manual, || kind.cluster(), &[0, 1, 2], 200);
}

fn in_scaling_up_and_down(kind: &Kind) {
    let (four, three) = (&[0, 1, 2, 3], &[1, 2, 3]);
    let up = [List(3, four), List(0, four), List(1, four), List(2, four), Start(3), AwaitReady(3)];
    follow(
        &[&up[..], &[Stop(0), List(1, three), List(2, three), List(3, three)]].concat(),
        || kind.cluster(),
        three,
        200,
    );
}

/// From the program in `TANDEM_FORMER_SERVER`. Without one, the steps are a rolling restart.
fn in_an_upgrade(kind: &Kind) {
    let former = || {
        let program = || std::env::var_os("TANDEM_FORMER_SERVER").map_or(PROGRAM.into(), PathBuf::from);
        let mut nodes = kind.nodes(&[""; 0]).map(|node| Node { program: program(), ..node });
        start_cluster(&mut nodes);
        nodes
    };
    let each = (0..3).flat_map(|at| [Stop(at), Replace(at), Start(at), AwaitReady(at)]);
    follow(&[Backup(0)].into_iter().chain(each).collect::<Vec<_>>(), former, &[0, 1, 2], 200);
}

fn members_with_their_former_data_stop_beside_a_restored_node_in_any_order(kind: &Kind) {
    let mut world = World::new(kind.cluster());
    world.nodes[..3].iter().for_each(|node| node.until("it has an id", |it| it.groups().join("cluster").exists()));
    [Stop(0), Stop(1), Stop(2), Restore(0)].into_iter().for_each(|step| world.take(step));
    let refuses = |node: &mut Node| {
        let before = files(&node.groups());
        let said = node.refusal().unwrap();
        assert!(said.contains("data of another cluster") && said.contains("`mv "), "{said}");
        assert!(files(&node.groups()) == before, "it changes nothing");
    };
    world.nodes[0].start().until_it_leads();
    world.nodes[1..3].iter_mut().for_each(refuses);
    [Stop(0), Start(1), Start(2)].into_iter().for_each(|step| world.take(step));
    world.nodes[1..3].iter().for_each(|node| node.until_stored("newest", "only-in-the-cluster"));
    refuses(&mut world.nodes[0]);
}
