//! The port for operators and the public port, through real sockets.

mod http;
mod public;
