//! The cases about what the members of a mixed cluster send each other. `cargo lab members` plays them.

pub mod case;
pub mod roles;
