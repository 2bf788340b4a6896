//! Support for listeners that accounts and rooms share.

use bytes::Bytes;
use std::any::{Any, TypeId};
use std::{fmt, iter};
use stentor_engine::{AbuseReport, Collection, Effects, EntityEvent, EntityKey};
use stentor_xmpp::{Stanza, StanzaError};

/// The bits of a timer's token that are the listener's own. Those above them name the listener.
const TIMER_BITS: u32 = 40;
/// Store queries of one listener that may be pending, besides those of requests.
pub const READS_MAX: usize = 1_000;

/// At most one value of each type. A value takes memory from its first change on.
#[derive(Default)]
pub struct ListenerStates(Option<Box<StateNode<dyn Any + Send>>>);

struct StateNode<T: ?Sized> {
    next: ListenerStates,
    /// The type of `state`. Each stanza causes dozens of lookups, and `Any` would make a virtual call at each node.
    type_id: TypeId,
    state: T,
}

impl fmt::Debug for ListenerStates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("States")
    }
}

impl ListenerStates {
    /// The value of this type, if there is one.
    #[inline]
    pub fn get<T: Any>(&self) -> Option<&T> {
        let mut nodes = iter::successors(self.0.as_deref(), |node| node.next.0.as_deref());
        nodes.find(|node| node.type_id == TypeId::of::<T>())?.state.downcast_ref()
    }

    /// The value of this type for a change, if there is one.
    pub fn get_mut<T: Any>(&mut self) -> Option<&mut T> {
        let node = self.0.as_deref_mut()?;
        if node.type_id == TypeId::of::<T>() { node.state.downcast_mut() } else { node.next.get_mut() }
    }

    /// The value of this type. It begins as the default.
    pub fn entry<T: Any + Default + Send>(&mut self) -> &mut T {
        if self.get::<T>().is_none() {
            let next = std::mem::take(self);
            self.0 = Some(Box::new(StateNode { next, type_id: TypeId::of::<T>(), state: T::default() }));
        }
        self.get_mut().expect("it was just added")
    }

    /// Drops the value of this type.
    pub fn remove<T: Any>(&mut self) {
        match &mut self.0 {
            Some(node) if node.type_id == TypeId::of::<T>() => *self = std::mem::take(&mut node.next),
            Some(node) => node.next.remove::<T>(),
            None => {}
        }
    }
}

/// A listener's verdict on a stanza that is about to be accepted.
#[derive(Debug, Default)]
pub enum FilterVerdict {
    /// It passes unchanged.
    #[default]
    Pass,
    /// It passes, and differs from what its client would send again.
    Changed,
    /// Its sender gets this error.
    Reject(StanzaError),
    /// It goes nowhere, and its sender gets no error.
    Drop,
    /// It waits, as long as the listener says so, and is then decided from the beginning.
    Wait,
}

/// The effects that a listener has without its entity. Its writes join those of the event.
pub struct ListenerEffects<'a> {
    /// Only for the entity.
    pub effects: &'a mut Effects,
    /// The listener's position in its list, starting at 1.
    pub listener_index: u64,
}

impl ListenerEffects<'_> {
    /// Writes a record of the entity.
    pub fn put(&mut self, collection: Collection, key: impl Into<Box<str>>, value: impl Into<Bytes>) {
        self.effects.put(collection, key, value);
    }

    /// Deletes a record of the entity.
    pub fn delete(&mut self, collection: Collection, key: impl Into<Box<str>>) {
        self.effects.delete(collection, key);
    }

    /// True if the event has a write so far. A further write then costs no commit.
    pub fn has_writes(&self) -> bool {
        !self.effects.writes().is_empty()
    }

    /// [`Effects::set_timer`] for the listener's timer with this number.
    pub fn set_timer(&mut self, after: u64, number: u64) {
        self.effects.set_timer(after, self.token(number));
    }

    /// [`Effects::ensure_timer`] for the listener's timer with this number.
    pub fn ensure_timer(&mut self, after: u64, number: u64) {
        self.effects.ensure_timer(after, self.token(number));
    }

    /// [`Effects::is_timer_set`] for the listener's timer with this number.
    pub fn is_timer_set(&self, number: u64) -> bool {
        self.effects.is_timer_set(self.token(number))
    }

    /// [`Effects::stay_loaded_for`] the listener's timer with this number.
    pub fn stay_loaded_for(&mut self, number: u64) {
        self.effects.stay_loaded_for(self.token(number));
    }

    fn token(&self, number: u64) -> u64 {
        self.listener_index << TIMER_BITS | number
    }

    /// Sends a stanza to an entity, whatever the sender has blocked. It may be lost.
    pub fn relay(&mut self, to: EntityKey, stanza: Stanza) {
        self.effects.send(to, EntityEvent::Relay(stanza));
    }

    /// Passes a stanza to the server outside the entities. It may be lost, and so may a response.
    pub fn call(&mut self, request: Stanza) {
        self.effects.call(request);
    }

    /// Reports to the operator that a limit was reached.
    pub fn limit_reached(&mut self, text: impl Into<String>) {
        self.effects.limit_reached(text);
    }

    /// Logs and counts a user's report.
    pub fn report(&mut self, report: AbuseReport) {
        self.effects.report_abuse(report);
    }
}

/// True if a record has the name that a listener declares. A name that ends with a space matches as a prefix.
pub fn matches_record_name(record: &str, name: &str) -> bool {
    record == name || name.ends_with(' ') && record.starts_with(name)
}

/// The index of the listener that has set a timer, and the timer's number. The entity's own timers have index 0.
pub fn split_timer_token(token: u64) -> (u64, u64) {
    (token >> TIMER_BITS, token % (1 << TIMER_BITS))
}

/// Restores a listener's state from the value of a record.
pub type ListenerRecoverFn<L> = fn(&mut L, &[u8]);

/// Runs a statement for each listener in a list, with `$listener` as the name of its type. The listeners are in the
/// module `listeners` of the crate `$root`.
#[macro_export]
macro_rules! each_listener {
    ($root:tt, $listener:ident => $body:expr; $($module:ident::$type:ident,)*) => {$({
        type $listener = $root::listeners::$module::$type;
        $body;
    })*};
}
