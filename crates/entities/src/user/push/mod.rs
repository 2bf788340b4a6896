//! Push notifications: the clients that can be woken, and when they are.

mod filter;
mod schedule;
mod xep_0357_push;
mod xep_0492_muted;

pub(crate) use schedule::{AWAITED, AWAITED_LAST};
pub(crate) use xep_0357_push::{FEATURE as PUSH, PUSHES, Pushes};
