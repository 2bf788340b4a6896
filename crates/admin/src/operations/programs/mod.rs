//! The commands under "Programs" in the help.

pub mod components;
pub mod node_declaration;
pub mod node_details;
pub mod nodes;
pub mod push_apps;
pub mod push_registration;
pub mod scripts;
pub mod sending;
pub mod webhooks;
