//! Components, groups, push and reports.

mod components;
mod delegation;
mod groups;
pub(crate) mod push;
mod reports;
mod sleeping;
