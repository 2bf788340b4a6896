//! Requests that the server answers itself.

mod calls;
mod commands;
mod iq;
mod uploads;
