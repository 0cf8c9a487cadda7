//! The fuzz targets of a node. The program is in `main.rs`, and its parts are the crates in the folders beside this one.

#[cfg(any(test, fuzzing))]
pub mod fuzz;
