//! The events of an account for webhooks.

mod absence;
mod changes;
mod rooms;

pub(crate) use absence::Absence;
