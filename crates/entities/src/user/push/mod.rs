//! Push notifications: the clients that can be woken, and when they are.

mod filter;
mod publish;
mod reminders;
mod schedule;
mod xep_0357_push;
mod xep_0492_muted;

use crate::seldom::Empty;
pub(crate) use schedule::Considered;
use xep_0357_push::Registration;

pub(crate) use filter::{notable, notable_message};
pub(crate) use xep_0357_push::{FEATURE as PUSH, exported};

/// The clients of an account that can be woken.
#[derive(Debug, Default)]
pub(crate) struct Push {
    clients: Vec<Registration>,
    /// The number of the last timer for a notification.
    timers: u32,
}

impl Empty for Push {
    const EMPTY: &'static Self = &Self { clients: Vec::new(), timers: 0 };
}
