//! The stentor program: command line, operations, wiring.

pub mod cli;
pub mod control;
mod domains;
pub mod fuzz;
pub mod limits;
mod operations;
mod process;
mod serve;
mod wiring;
