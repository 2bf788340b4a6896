//! The store from outside: one suite for every engine, and tests that need a process.
#![allow(
    clippy::indexing_slicing,
    clippy::type_complexity,
    clippy::unwrap_used,
    reason = "tests: a panic is a failure"
)]

mod chat_index;
mod compression;
mod conformance;
mod databases;
mod directory;
mod engines;
mod erasure;
mod export;
mod faults;
mod golden;
mod hanging;
mod kill;
mod lanes;
mod levels;
mod log;
mod members;
mod migrations;
mod model;
mod mongo;
mod offers;
mod owner_index_in_postgres;
mod owners;
mod pool;
mod postgres;
mod power_loss;
mod proxy;
mod readers;
mod registers;
mod routers;
mod shards;
mod standby;
mod sync;
mod threads;
mod tls;
