//! Answers to clients and to the console: lists, details and checksums.
//!
//! # Layout
//! - [`Reader`]: finds services for adapters
//! - [`listing`]: the list of instances that clients get, with the protection against too few healthy ones
//! - [`service_info`]: the same list for clients from 2.0 on; [`stamps`]: the times of both
//! - [`host`]: instances for `/v2` and `/v3`
//! - [`selection`]: the services of a list; [`service_names`]: a page of the names of services
//! - [`view`]: the order of clusters and instances, and their JSON, kept until the service changes
//! - [`catalog`]: details of services, clusters and instances for the console
//! - [`service_checksum`]: the checksum that lists show, which members compare

pub mod catalog;
mod catalog_responses;
pub mod host;
pub mod listing;
mod reader;
pub mod selection;
pub mod service_checksum;
pub mod service_info;
pub mod service_names;
pub mod stamps;
pub mod view;

pub use reader::Reader;
