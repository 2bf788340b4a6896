//! Runs of the simulator. `crowd.rs` counts allocations, so it is a program of its own.

mod devices;
mod federated;
mod listeners;
mod members;
mod planted;
mod release;
mod scripts;
mod seeds;
mod series;
