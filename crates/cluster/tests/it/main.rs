//! Gossip, links, slots and stewards. The tests of the wire count allocations, so they are a program of their own.

mod coordinator;
mod gossip;
mod link;
#[path = "../support/random.rs"]
mod random;
mod slots;
