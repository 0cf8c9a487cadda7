//! Persistent data outlives upgrades, bad disks and lost machines. The nodes are processes, as operators run them.

mod backup;
mod damage;
mod mending;
mod moving;
mod node;
mod size;
mod versions;
