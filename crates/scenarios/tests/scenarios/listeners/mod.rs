//! Components, the list of chats, groups, push, reports and scripts.

mod backend;
mod components;
mod conversations;
mod delegation;
mod dormant_members;
mod groups;
mod notifications;
pub(crate) mod push;
mod push_apps;
mod push_content;
mod push_errors;
mod push_recovery;
mod push_tags;
mod push_tigase;
mod reports;
mod scripts;
mod sleeping;
