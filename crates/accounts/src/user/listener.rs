//! The trait of account listeners, and the functions with which an account calls all of them.

use super::fact::{AccountFact, FilterStage};
use super::feature::{IqTarget, ProtocolFeature};
use super::iq::{HandlerResult, IqRequest};
use super::received::{FilterStep, ReceivedStanza};
use super::{AccountView, User};
use crate::listeners::each_of_account as each;
use std::any::TypeId;
use std::collections::BTreeMap;
use stentor_engine::{Collection, Effects, Now, StoredRecord};
use stentor_entity_core::Hosts;
use stentor_entity_core::account_model::GroupMemberships;
use stentor_entity_core::protocol::subscriptions::RoomSubscription;
use stentor_entity_core::state::{
    FilterVerdict, ListenerRecoverFn, ListenerStates, matches_record_name, split_timer_token,
};
use stentor_entity_core::transfer::{ExportStage, ImportResult};
use stentor_transfer::TransferRecord;
use stentor_xmpp::{Jid, Stanza};

/// A feature of accounts. A value of the type is its state for one account.
pub(crate) trait AccountListener: Default + Send + 'static {
    /// Its specifications, for service discovery and the manual.
    const FEATURES: &[ProtocolFeature] = &[];
    /// The names of its records in the collection `state`, which arrive with the account.
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[];
    /// Its own collections, for an export.
    const EXPORTED: &[ExportStage] = &[];
    /// True if its state stays when the account's data is erased.
    const OUTLIVES_ACCOUNT: bool = false;

    /// Handles a fact. Mark it `#[inline]`, like `filter_incoming`: a fact that it ignores then costs no call.
    fn on_fact(_: &mut AccountView<'_, Self>, _: AccountFact<'_>) {}

    /// May consume or refuse a received stanza. The first listener that does so decides.
    fn filter_incoming(_: &mut AccountView<'_, Self>, _: FilterStage, _: &Stanza) -> FilterStep {
        FilterStep::Continue
    }

    /// May keep a person from reaching the account. `actor` is the stanza's sender, or the author for whom a room has
    /// sent it. The first listener that does not let the stanza continue decides.
    fn filter_sender(_: &mut AccountView<'_, Self>, _actor: &Jid, _: &Stanza) -> FilterStep {
        FilterStep::Continue
    }

    /// May change, refuse or delay a client's message or contact request. It is not a duplicate, and has passed the
    /// guards.
    ///
    /// With `may_retry`, there is no room for an error: if the message is refused, its client sends it again.
    fn filter_outgoing(_: &mut AccountView<'_, Self>, _: &mut Stanza, _may_retry: bool) -> FilterVerdict {
        FilterVerdict::Pass
    }

    /// True while a stanza of this sender has to wait: after [`FilterVerdict::Wait`], or after the
    /// outcome `Deferred` from `filter_incoming` or `filter_sender`.
    fn waits_for(&self, _sender: &Jid) -> bool {
        false
    }

    /// True if the person has muted the chat of this stanza. `unix` is the time, in milliseconds since 1970 UTC.
    fn is_muted(&self, _: &Stanza, _unix: u64) -> bool {
        false
    }

    /// The account's groups, if it keeps them.
    fn group_memberships(&self) -> Option<&GroupMemberships> {
        None
    }

    /// The account's subscriptions to rooms that are in memory, if it keeps them.
    fn subscriptions(&self) -> Option<&RoomSubscriptions> {
        None
    }

    /// True if only the store knows whether the account subscribes to this room.
    fn must_read_subscription(&self, _room: &str) -> bool {
        false
    }

    /// May change what a client sends: a message, available presence, or an IQ to another entity.
    fn rewrite_outgoing(_: &mut AccountView<'_, Self>, _client: usize, _: &mut Stanza) {}

    /// May handle a request, in place of later listeners and the core.
    fn handle_iq(_: &mut AccountView<'_, Self>, _: IqTarget, _: &IqRequest<'_>) -> Option<HandlerResult> {
        None
    }

    /// Called when the listener's timer with this number fires.
    fn on_timer(_: &mut AccountView<'_, Self>, _timer: u64) {}

    /// May store an imported record. The notes are for the operator.
    fn import(
        _: &mut AccountView<'_, Self>,
        _: &TransferRecord,
        _notes: &mut Vec<String>,
    ) -> Option<ImportResult> {
        None
    }

    /// The transfer records for a record of `state`, if that belongs to this listener.
    fn export(_: &StoredRecord) -> Vec<TransferRecord> {
        Vec::new()
    }

    /// True if it wants [`AccountFact::Missed`] from the accounts of this domain. That costs a watch of their messages.
    fn watches_absence(_: &Hosts, _domain: &str) -> bool {
        false
    }

    /// The clients that it can wake.
    fn wakeable(&self) -> Vec<WakeableClient<'_>> {
        Vec::new()
    }

    /// The clients of contacts on other servers that it knows to be available.
    fn remote_clients(&self) -> Vec<&Jid> {
        Vec::new()
    }

    /// True if it has records in this collection, which others may then read.
    fn stores(&self, _: Collection) -> bool {
        false
    }

    /// True if nothing would be lost with its state. Only then may the account be unloaded.
    fn is_idle(&self) -> bool {
        true
    }
}

/// Subscriptions by the addresses of their rooms.
pub(crate) type RoomSubscriptions = BTreeMap<Box<str>, RoomSubscription>;

/// A client that a service can wake.
pub(crate) struct WakeableClient<'a> {
    pub client: &'a str,
    /// The name under which a backend has registered it, if `client` is a resource with that tag (XEP-0386).
    pub tag: Option<&'a str>,
    /// The first resource with that tag that was connected.
    pub first_client: Option<&'a str>,
    pub service: &'a str,
    /// When it was registered, in milliseconds since 1970 UTC.
    pub since: u64,
    /// True if the service has refused for so long that the stream does not wait for the client.
    pub is_disabled: bool,
    /// When it was woken, in milliseconds since 1970 UTC. `None` if it has come back since.
    pub woken_at: Option<u64>,
    /// The condition, if the service's last response was an error.
    pub last_error: Option<&'a str>,
}

impl<'a> WakeableClient<'a> {
    /// The resources whose device may be the one that is woken.
    pub(crate) fn holders(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        [self.client].into_iter().chain(self.first_client)
    }
}

/// The position of a listener in the list, starting at 1.
#[inline]
pub(super) fn listener_index<Target: AccountListener>() -> u64 {
    let mut index = 0;
    each!(L => {
        index += 1;
        if TypeId::of::<L>() == TypeId::of::<Target>() {
            return index;
        }
    });
    index
}

/// The specifications of all listeners.
pub(crate) fn features() -> Vec<&'static ProtocolFeature> {
    let mut all = Vec::new();
    each!(L => all.extend(L::FEATURES));
    all
}

impl User {
    /// Reports a fact to all listeners.
    pub(crate) fn emit(&mut self, now: Now, fact: AccountFact<'_>, effects: &mut Effects) {
        each!(L => L::on_fact(&mut AccountView::new(self, now, effects), fact));
    }

    /// Runs the listeners' filters on a received stanza, until one decides.
    pub(super) fn filter_incoming(
        &mut self,
        stage: FilterStage,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        each!(L => if let FilterStep::Done(outcome) = L::filter_incoming(&mut AccountView::new(self, received.now, effects), stage, received.stanza) {
            return FilterStep::Done(outcome);
        });
        FilterStep::Continue
    }

    /// Runs the listeners' rules about senders, until one decides.
    pub(super) fn filter_sender(
        &mut self,
        now: Now,
        actor: &Jid,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> FilterStep {
        each!(L => if let FilterStep::Done(outcome) = L::filter_sender(&mut AccountView::new(self, now, effects), actor, stanza) {
            return FilterStep::Done(outcome);
        });
        FilterStep::Continue
    }

    pub(super) fn is_muted(&self, stanza: &Stanza, unix: u64) -> bool {
        let mut is_muted = false;
        each!(L => is_muted |= self.listeners.get().is_some_and(|listener| L::is_muted(listener, stanza, unix)));
        is_muted
    }

    /// Runs the listeners' filters on a client's message or contact request, until one stops it.
    pub(super) fn filter_outgoing(
        &mut self,
        now: Now,
        message: &mut Stanza,
        may_retry: bool,
        effects: &mut Effects,
    ) -> FilterVerdict {
        let mut passed = FilterVerdict::Pass;
        each!(L => match L::filter_outgoing(&mut AccountView::new(self, now, effects), message, may_retry) {
            FilterVerdict::Pass => {}
            FilterVerdict::Changed => passed = FilterVerdict::Changed,
            stopped => return stopped,
        });
        passed
    }

    pub(super) fn waits_for(&self, sender: &Jid) -> bool {
        let mut waits = false;
        each!(L => waits |= self.listeners.get().is_some_and(|listener| L::waits_for(listener, sender)));
        waits
    }

    pub(super) fn rewrite_outgoing(
        &mut self,
        now: Now,
        client: usize,
        stanza: &mut Stanza,
        effects: &mut Effects,
    ) {
        each!(L => L::rewrite_outgoing(&mut AccountView::new(self, now, effects), client, stanza));
    }

    /// The response of the first listener after `after_index` that has one. No listener runs for an unserved domain.
    pub(super) fn dispatch_to_listeners(
        &mut self,
        after_index: u64,
        target: IqTarget,
        request: &IqRequest<'_>,
        effects: &mut Effects,
    ) -> Option<HandlerResult> {
        self.host.as_ref()?;
        each!(L => if listener_index::<L>() > after_index
            && let Some(handler_result) = L::handle_iq(&mut AccountView::new(self, request.now, effects), target, request)
        {
            return Some(handler_result);
        });
        None
    }

    /// Passes a timer that is not the core's to its listener.
    pub(super) fn on_listener_timer(&mut self, now: Now, token: u64, effects: &mut Effects) {
        let (index, timer) = split_timer_token(token);
        each!(L => if index == listener_index::<L>() { L::on_timer(&mut AccountView::new(self, now, effects), timer) });
    }

    pub(super) fn recover_listeners(&mut self, record: &StoredRecord) {
        each!(L => if let Some((_, recover)) = L::RECORDS.iter().find(|(name, _)| matches_record_name(&record.key, name)) {
            recover(self.listeners.entry(), &record.value);
        });
    }

    /// Resets the listeners' state after the account's data was erased.
    pub(super) fn reset_listeners(&mut self) {
        each!(L => if !L::OUTLIVES_ACCOUNT { self.listeners.remove::<L>() });
    }

    pub(super) fn import_by_listener(
        &mut self,
        now: Now,
        record: &TransferRecord,
        notes: &mut Vec<String>,
        effects: &mut Effects,
    ) -> ImportResult {
        each!(L => if let Some(import_result) = L::import(&mut AccountView::new(self, now, effects), record, notes) {
            return import_result;
        });
        Err("this kind of data is not supported for an account".to_owned())
    }

    pub(super) fn is_absence_watched(&self) -> bool {
        let mut is_watched = false;
        let domain = self.jid.domain();
        each!(L => is_watched |= L::watches_absence(&self.hosts, domain));
        is_watched
    }

    pub(crate) fn all_listeners(&self) -> AllListeners<'_> {
        AllListeners(&self.listeners)
    }

    pub(super) fn are_listeners_idle(&self) -> bool {
        let mut are_idle = true;
        each!(L => are_idle &= self.listeners.get().is_none_or(L::is_idle));
        are_idle
    }
}

/// A combined view of all listeners of an account.
#[derive(Clone, Copy)]
pub(crate) struct AllListeners<'a>(&'a ListenerStates);

impl<'a> AllListeners<'a> {
    /// The clients that a listener can wake.
    pub(crate) fn wakeable(self) -> Vec<WakeableClient<'a>> {
        let mut all = Vec::new();
        each!(L => all.extend(self.0.get().into_iter().flat_map(L::wakeable)));
        all
    }

    /// The available clients of contacts on other servers.
    pub(crate) fn remote_clients(self) -> Vec<&'a Jid> {
        let mut all = Vec::new();
        each!(L => all.extend(self.0.get().into_iter().flat_map(L::remote_clients)));
        all
    }

    /// The ids of the account's groups.
    pub(crate) fn groups(self) -> Vec<&'a str> {
        self.group_memberships().effective().map(|(id, _)| id.as_str()).collect()
    }

    /// The account's groups.
    pub(crate) fn group_memberships(self) -> &'a GroupMemberships {
        let mut found = None;
        each!(L => found = found.or_else(|| self.0.get().and_then(L::group_memberships)));
        found.unwrap_or(const { &GroupMemberships::NONE })
    }

    /// True if [`Self::subscriptions`] may lack this room. See [`with_subscriptions`](super::with_subscriptions).
    pub(crate) fn must_read_subscription(self, room: &str) -> bool {
        let mut must_read = false;
        each!(L => must_read |= self.0.get().is_some_and(|listener| L::must_read_subscription(listener, room)));
        must_read
    }

    /// The account's subscriptions to rooms that are in memory.
    pub(crate) fn subscriptions(self) -> &'a RoomSubscriptions {
        let mut found = None;
        each!(L => found = found.or_else(|| self.0.get().and_then(L::subscriptions)));
        found.unwrap_or(const { &BTreeMap::new() })
    }

    /// True if a listener has records in this collection.
    pub(crate) fn has_records_in(self, collection: Collection) -> bool {
        let mut has = false;
        each!(L => has |= self.0.get().is_some_and(|listener| L::stores(listener, collection)));
        has
    }
}
