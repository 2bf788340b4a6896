//! The commands under "Domains and other servers" in the help.

pub mod certificates;
pub mod hosted;
pub mod s2s;
pub mod s2s_blocks;
