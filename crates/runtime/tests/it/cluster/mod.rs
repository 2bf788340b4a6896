//! A cluster in one process, over real sockets.

mod ca;
mod harness;
mod members;
mod proxy;
mod reconnects;
mod unauthenticated_peers;
