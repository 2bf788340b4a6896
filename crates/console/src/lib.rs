//! The console: web pages for administrators, below `/console/`. The module `account` has the page for users.
//!
//! Pages learn and change everything by the operations of `stentor-admin`, so its rights and its audit log hold here
//! too. Each operation has a form, which is made from its fields. The pages are rendered here, and work without their
//! script. One function, in `guard.rs`, stands before all of them.

mod account;
mod answers;
mod assets;
mod chart;
mod export;
mod forms;
mod frame;
mod guard;
mod inputs;
mod limits;
mod login;
mod pages;
mod results;
mod second_factor;
mod titles;
mod view;
mod visit;
mod words;

pub use account::account_page;
pub use guard::routes;
pub use visit::fuzz;
