//! Clients log in, resume their streams, and survive the loss of their user entity.

mod attaching;
mod logging_in;
mod login_order;
mod online;
mod ordering;
mod passing;
mod revoked;
mod stream_management;
mod superseded;
mod taking_over;
