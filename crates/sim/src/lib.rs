//! The deterministic simulator. It runs the server's own engine and entities from a seed, and checks the results.
//!
//! A run has one thread and one seed, and only its queue of events moves the clock. Members use the same shells,
//! entities, attachments, gates and lanes as in the server. A cluster also uses the same slot coordinators, gossip,
//! slots, links and frames. The disk is slow, fails, and loses everything that was not synced, or several members share
//! a store. Clients connect, disconnect, resume and are silent. Processes crash at any point.
//!
//! After every step the guarantees are checked. Acknowledged messages are kept and delivered once, in order. No
//! message is delivered and also bounced with an error. `h` never decreases. No contact is reported as offline while
//! its stream is kept or resumed. A failure names its seed, and the same seed reproduces it.
//!
//! A run can also have two federated clusters. The connections between them break as well. At the
//! end, each acknowledged message must have arrived at the other cluster or have returned an error, and both clusters
//! must agree on who is available.
//!
//! Accounts can also have a webhook, push, groups and scripts, and use a node with relays. The format level can rise
//! while the members run.
//!
//! A [`load`] is another kind of run. It has no faults, and shows how much memory many users need.

mod arbiter;
mod client;
mod context;
mod coverage;
mod devices;
mod faults;
mod history;
mod listeners;
mod load;
mod member;
mod member_event;
mod network;
mod plan;
mod presence;
mod process;
mod queue;
mod random;
mod remote_cluster;
mod scripts;
mod session;
mod shared_store;
mod upgrade;
mod wire;
mod world;

pub use coverage::{Coverage, CoverageScope};
pub use load::{ClusterMemberMemory, OpaqueData, run_load};
pub use world::{SimFailure, SimOptions, run};
