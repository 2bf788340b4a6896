//! Requests that the server handles itself.

mod calls;
mod commands;
mod iq;
mod uploads;
