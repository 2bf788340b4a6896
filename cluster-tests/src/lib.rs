//! Runs the clients of other projects, and the load generator, against the servers of `stentor-testkit`.
//!
//! - [`driver`] controls any client with the protocol that `clients/README.md` describes.
//! - [`clients`] finds the third-party clients.
//! - [`load`] runs many clients that chat in a cluster, with accounts that [`accounts`] creates.
//! - [`scenario`] runs one scenario with two clients, and counts its steps.
//! - [`member_kills`] runs such scenarios while members of the cluster are killed.
//! - [`scripted_scenario`] runs a scenario that is written in another language.
//! - [`verdict`] checks whether the cluster kept its promises to the clients of the load.
//!
//! Everything waits for a condition with a deadline. A child process dies with the thread that started it.

pub mod accounts;
pub mod clients;
pub mod driver;
pub mod load;
pub mod member_kills;
pub mod scenario;
pub mod scripted_scenario;
pub mod verdict;
