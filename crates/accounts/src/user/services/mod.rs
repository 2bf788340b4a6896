//! Requests that the server handles without state of its own, such as service discovery and pings.

mod on_behalf;
mod xep_0030_disco;
mod xep_0050_commands;
mod xep_0092_version;
mod xep_0115_server_caps;
mod xep_0133_administration;
mod xep_0199_ping;
mod xep_0202_time;
mod xep_0215_external_services;
mod xep_0363_upload;

pub(crate) use xep_0030_disco::FEATURE as DISCO;
pub(crate) use xep_0050_commands::{
    AdHocCommand, FEATURE as COMMANDS, command_error, completed, form_response, note,
};
pub(crate) use xep_0092_version::FEATURE as VERSION;
pub use xep_0115_server_caps::server_caps;
pub(crate) use xep_0133_administration::FEATURE as ADMINISTRATION;
pub(crate) use xep_0199_ping::FEATURE as PING;
pub(crate) use xep_0202_time::FEATURE as TIME;
pub(crate) use xep_0215_external_services::FEATURE as EXTERNAL_SERVICES;
pub(crate) use xep_0363_upload::FEATURE as UPLOAD;
