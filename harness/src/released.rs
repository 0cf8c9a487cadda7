//! The paths of earlier releases. The harness itself uses none of them. docs/upgrade.md lists what is missing.
//!
//! The crate's root re-exports this module, and a module `x` re-exports `in_x`.
#![allow(missing_docs, reason = "each item is documented at its present path")]

pub use crate::cluster as target;

pub(crate) mod in_conformance {
    pub mod cluster {
        pub use crate::conformance::members::*;

        pub mod cast {
            pub use crate::conformance::members::roles::{Assignment as Cast, Role, SubjectRoles as CastKind};
        }
    }
}

pub(crate) mod in_doctor {
    pub use crate::doctor::MachineArgs as DoctorArgs;
}

pub(crate) mod in_experiment {
    pub mod fault {
        pub use crate::scenario::{Context, JudgedRun as Judged, file as scenario, run, shape_of};
        pub use crate::{check as judge, history};
    }
}

pub(crate) mod in_persistent {
    pub use crate::conformance::members::group::{self, owned_by};
}

pub(crate) mod in_record {
    pub use crate::results::NOT_PLANNED;
}

pub(crate) mod in_sdk {
    use crate::conformance::clients::sdk::Sdk;

    pub const ALL: [Sdk; 4] = [Sdk::Java, Sdk::Go, Sdk::Python, Sdk::Node];
}
