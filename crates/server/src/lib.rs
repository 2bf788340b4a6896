//! The stentor program: command line, wiring, start and stop.

pub mod cli;
pub mod fuzz;
pub mod limits;
mod process;
mod running;
mod serve;
mod wiring;
