//! Gossip, links, slots and slot coordinators. The wire tests count allocations, so they are a program of their own.

mod coordinator;
mod gossip;
mod link;
#[path = "../support/random.rs"]
mod random;
mod slots;
