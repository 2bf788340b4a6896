//! Starts servers for the tests in `crates/server/tests` and `cluster-tests`, and connects clients to them.
//!
//! | a test needs | it takes |
//! |---|---|
//! | the commands, the log or the exit code of the program | [`program`] |
//! | a single server with clients, which must free all that it has used | [`checked`] |
//! | a cluster, or a server for the clients of other projects | [`server`] |
//! | a client that sends anything, and reads text or [`element`]s | [`client`] |
//! | a connection that is cut or held | [`proxy`] |
//! | a product with its backend and its app, on one server or on a cluster | [`stories`] |
//! | a program of another project | [`tools`] |
//!
//! It uses no crate of the server. Everything waits for a condition, with a deadline.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

pub mod certificates;
pub mod checked;
pub mod client;
pub mod database;
pub mod element;
pub mod metrics;
pub mod mock_service;
pub mod process;
pub mod program;
pub mod proxy;
pub mod scram;
pub mod server;
pub mod stories;
pub mod tools;
