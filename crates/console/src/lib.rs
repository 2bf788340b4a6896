//! The console: web pages for administrators, below `/console/`. The module `account` has the page for users.
//!
//! Pages read and change everything through the operations of `stentor-admin`, so its rights and its audit log apply
//! here too. Each operation has a form, which is generated from its fields. The pages are rendered on the server, and
//! work without their script. One function, in `guard.rs`, guards all of them.

mod account;
mod assets;
mod chart;
mod custom_output;
mod deletions;
mod edits;
mod export;
mod field_checks;
mod forms;
mod generic_output;
mod group_forms;
mod group_moves;
mod guard;
mod humanize;
mod inputs;
mod layout;
mod limits;
mod login;
mod pages;
mod people;
mod request;
mod resubmission;
mod second_factor;
mod selection;
mod subjects;
mod titles;
mod view;

pub use account::account_page;
pub use guard::routes;
pub use request::fuzz;
