//! What all kinds of entity use to keep their state, in memory and in the store.

pub(crate) mod seldom;
pub(crate) mod stored;
