//! Runs of the simulator. `crowd.rs` counts allocations, so it is a program of its own.

mod abandoned_logins;
mod devices;
mod federated;
mod injected_bugs;
mod listeners;
mod members;
mod release;
mod scripts;
mod seeds;
mod series;
