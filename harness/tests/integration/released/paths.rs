//! Paths of earlier releases that `src/released.rs` restores. The test is that this file compiles.
#![allow(unused_imports, reason = "the imports are the test")]

use tandem::compare::record::NOT_PLANNED as _;
use tandem::conformance::clients::sdk::ALL as _;
use tandem::conformance::cluster::case::{Scripted as _, ServiceRule as _, WireFile as _, WireRule as _, load as _};
use tandem::conformance::cluster::cast::{Cast as _, CastKind as _, Role as _};
use tandem::conformance::cluster::consensus::{AREA as _, run as _};
use tandem::conformance::cluster::failures::{AREA as _, run as _};
use tandem::conformance::cluster::foreign::Foreign as _;
use tandem::conformance::cluster::membership::{AREA as _, run as _};
use tandem::conformance::cluster::play::Stage as _;
use tandem::conformance::cluster::request::{Sent as _, answer as _};
use tandem::conformance::cluster::session::{Judged as _, MixedSession as _};
use tandem::conformance::cluster::traffic::watch as _;
use tandem::doctor::DoctorArgs as _;
use tandem::experiment::fault::history::{
    Action as _, Change as _, Ended as _, Event as _, Fault as _, Header as _, Look as _, Op as _, OpKind as _,
    Outcome as _, Persistent as _, Phase as _, Push as _, Try as _, Us as _,
};
use tandem::experiment::fault::judge::{
    Check as _, Evidence as _, Figure as _, Finding as _, Judgement as _, Verdict as _, Violation as _, Visible as _,
    judge as _, visible as _,
};
use tandem::experiment::fault::scenario::{
    Action as _, Bound as _, Direction as _, Group as _, Hold as _, LoadSpec as _, Needs as _, NotFor as _,
    Scenario as _, Seconds as _, Selector as _, Shape as _, Step as _, Times as _, checks as _,
};
use tandem::experiment::fault::{Context as _, Judged as _, run as _, shape_of as _};
use tandem::experiment::persistent::group::{Group as _, LEADER_LIMIT as _};
use tandem::experiment::persistent::owned_by as _;
use tandem::target::options::{LaunchOptions as _, Mode as _, Network as _, READY_TIMEOUT as _, ReferenceChoice as _};
use tandem::target::progress::{PlainLines as _, Progress as _, Silent as _, Spinner as _, stderr_progress as _};
use tandem::target::spec::{GROUP_NODES_MAX as _, Group as _, Kind as _, SpecError as _, TargetSpec as _};
use tandem::target::{
    Cluster as _, Node as _, NodeKind as _, check_versions as _, interrupted as _, launch as _, obtain as _,
};
