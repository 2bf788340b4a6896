//! The rules that all engines share, for an engine in another crate.

pub use crate::backend::{by_owner, open_runs};
pub use crate::fold::{Cell, Change, Folded, Version};
pub use crate::marks::facts::{Changed, Facts, Source};
