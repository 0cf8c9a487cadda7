//! Services and instances as data, with the rules for valid values.
//!
//! # Layout
//! - `instance`: an instance and its identity
//! - [`origin`]: what an instance of Nacos 2.x has besides; `overrides`: an operator's changes to instances
//! - `service`: a service with its clusters and its two lists of instances; `service_id`: its identity
//! - `instances`: a list of instances, which knows what changed
//! - [`fingerprint`], [`checksum`]: equality of records and lists, for Tandem and for official nodes
//! - `removals`: instances that were removed lately, so that an older list does not restore them
//! - [`memory`]: estimates of the memory that instances take
//! - [`validate`]: valid names, addresses and weights
//! - [`metadata`], [`selector`], [`health_checker`]: their texts in requests

pub mod checksum;
pub mod fingerprint;
pub mod health_checker;
mod instance;
mod instances;
pub mod memory;
pub mod metadata;
pub mod origin;
mod overrides;
pub(crate) mod removals;
pub mod selector;
mod service;
mod service_id;
pub mod validate;

pub use instance::{
    DEFAULT_CLUSTER, HEART_BEAT_INTERVAL, INSTANCE_ID_GENERATOR, Instance, InstanceId, InstanceKey, USUAL_ID,
};
pub(crate) use instance::{HEART_BEAT_TIMEOUT, IP_DELETE_TIMEOUT};
pub use instances::{Difference, Instances};
pub use metadata::Metadata;
pub use origin::Origin;
pub use overrides::{Field, Override, OverrideRecord, Overrides};
pub use service::{Cluster, HealthChecker, Selector, Service, ServiceState};
pub use service_id::{ServiceId, ServiceNames};
