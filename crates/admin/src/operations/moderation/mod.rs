//! The commands under "Moderation" in the help.

pub mod audit;
pub mod report_details;
pub mod reports;
pub mod trace;
