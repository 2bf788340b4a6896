//! Streams of clients and of servers. `allocations.rs` is a program of its own.

mod servers;
mod stream;
