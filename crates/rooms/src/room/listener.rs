//! The trait of a room's listeners, and the room's calls to them.

use super::requests::RoomRequest;
use super::{AccessRequest, Room, RoomFact, RoomView};
use crate::listeners::each_of_room as each;
use std::any::TypeId;
use stentor_engine::{Effects, Now, StoredRecord};
use stentor_entity_core::room_model::JoinTerms;
use stentor_entity_core::stanza::response::IqResult;
use stentor_entity_core::state::{FilterVerdict, ListenerRecoverFn, matches_record_name, split_timer_token};
use stentor_entity_core::transfer::{ExportStage, ImportResult};
use stentor_transfer::TransferRecord;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaError};

/// A feature of rooms. A value of the type is its state for one room.
pub(crate) trait RoomListener: Default + Send + 'static {
    /// The names of its records in the collection `room`, which are loaded with the room.
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[];
    /// Its own collections, for an export.
    const EXPORTED: &[ExportStage] = &[];
    /// True if its state stays when the room's data is erased.
    const OUTLIVES_ROOM: bool = false;

    /// Handles a fact that the room has emitted.
    fn on_fact(_: &mut RoomView<'_, Self>, _: RoomFact<'_>) {}

    /// May refuse a request for access or to create the room, or let it wait. The person is not banned.
    fn filter_access(_: &mut RoomView<'_, Self>, _: AccessRequest<'_>, _: &mut JoinTerms) -> FilterVerdict {
        FilterVerdict::Pass
    }

    /// May change or refuse a participant's message, or let it wait. The participant has the right to send it.
    fn filter_message(_: &mut RoomView<'_, Self>, _: &mut Stanza) -> FilterVerdict {
        FilterVerdict::Pass
    }

    /// An internal element to store with a new message. No reader gets it, and [`RoomFact::Retracted`] has it.
    fn annotation(_: &RoomView<'_, Self>, _message: &Stanza) -> Option<Element> {
        None
    }

    /// True while a stanza of this sender has to wait, after [`FilterVerdict::Wait`].
    fn waits_for(&self, _sender: &Jid) -> bool {
        false
    }

    /// True if nothing would be lost with its state. Only then may the room be unloaded.
    fn is_idle(&self) -> bool {
        true
    }

    /// True if it has work that a crash must not leave undone until the room's next event.
    fn must_resume(_: &RoomView<'_, Self>) -> bool {
        false
    }

    /// May intercept an IQ, or a message from a bare address, before the room handles it, even if the room does not exist.
    fn intercept(_: &mut RoomView<'_, Self>, _: &Stanza) -> bool {
        false
    }

    /// May respond to a request that the room does not know.
    fn handle_iq(_: &mut RoomView<'_, Self>, _: RoomRequest<'_>) -> Option<IqResult> {
        None
    }

    /// A field of the room's information for this request: its name and its values.
    fn disco_field(_: &RoomView<'_, Self>, _: RoomRequest<'_>) -> Option<(&'static str, Vec<String>)> {
        None
    }

    /// Handles the expiry of the listener's timer with this number.
    fn on_timer(_: &mut RoomView<'_, Self>, _timer: u64) {}

    /// May store an imported record.
    fn import(_: &mut RoomView<'_, Self>, _: &TransferRecord) -> Option<ImportResult> {
        None
    }

    /// True if it decides who belongs to the room. Then the room needs no owner.
    fn manages_membership(&self) -> bool {
        false
    }

    /// The name that an administrator has given the room, and that no owner can change.
    fn assigned_name(&self) -> Option<&str> {
        None
    }

    /// True if it would make this person a member again after the loss of their affiliation.
    fn manages_member(&self, _user: &BareJid) -> bool {
        false
    }
}

/// The position of a listener in the list, starting at 1.
#[inline]
pub(super) fn listener_index<Meant: RoomListener>() -> u64 {
    let mut index = 0;
    each!(L => {
        index += 1;
        if TypeId::of::<L>() == TypeId::of::<Meant>() {
            return index;
        }
    });
    index
}

/// The name and the values of a field in the room's information.
type InfoField = (&'static str, Vec<String>);

impl Room {
    /// Passes a fact to all listeners.
    pub(super) fn emit_fact(&mut self, now: Now, fact: RoomFact<'_>, effects: &mut Effects) {
        each!(L => L::on_fact(&mut RoomView::new(self, now, effects), fact));
    }

    /// Runs the listeners' filters on a request for access. `None` if its stanza is parked.
    pub(super) fn filter_access(
        &mut self,
        now: Now,
        request: AccessRequest<'_>,
        effects: &mut Effects,
    ) -> Result<Option<JoinTerms>, StanzaError> {
        let mut join_terms = JoinTerms::default();
        each!(L => if !L::filter_access(&mut RoomView::new(self, now, effects), request, &mut join_terms).apply(request.stanza, &mut self.parked)? {
            return Ok(None);
        });
        Ok(Some(join_terms))
    }

    /// Runs the listeners' filters on an occupant's message. `None` if the message is parked.
    pub(super) fn filter_message(
        &mut self,
        now: Now,
        mut message: Stanza,
        effects: &mut Effects,
    ) -> Result<Option<Stanza>, StanzaError> {
        each!(L => if !L::filter_message(&mut RoomView::new(self, now, effects), &mut message).apply(&message, &mut self.parked)? {
            return Ok(None);
        });
        Ok(Some(message))
    }

    /// Adds the listeners' annotations of a new message to its stored form.
    pub(super) fn annotate(
        &mut self,
        now: Now,
        message: &Stanza,
        stored: &mut Stanza,
        effects: &mut Effects,
    ) {
        each!(L => if let Some(annotation) = L::annotation(&RoomView::new(self, now, effects), message) {
            stored.push(&annotation);
        });
    }

    /// Dispatches the parked stanzas for which no listener waits any more.
    pub(super) fn resume_parked(&mut self, now: Now, effects: &mut Effects) {
        for sender in self.parked.senders() {
            let mut waits = false;
            each!(L => waits |= self.listeners.get().is_some_and(|listener| L::waits_for(listener, &sender)));
            if !waits && let Some(parked) = self.parked.release(&sender) {
                for event in parked.events {
                    self.dispatch_event(now, event, effects);
                }
            }
        }
    }

    pub(super) fn are_listeners_idle(&self) -> bool {
        let mut are_idle = self.parked.is_empty();
        each!(L => are_idle &= self.listeners.get().is_none_or(L::is_idle));
        are_idle
    }

    pub(super) fn must_resume_listener(&mut self, now: Now, effects: &mut Effects) -> bool {
        let mut must_resume = false;
        each!(L => must_resume |= L::must_resume(&RoomView::new(self, now, effects)));
        must_resume
    }

    pub(super) fn offer_to_listeners(&mut self, now: Now, iq: &Stanza, effects: &mut Effects) -> bool {
        let mut is_taken = false;
        each!(L => is_taken = is_taken || L::intercept(&mut RoomView::new(self, now, effects), iq));
        is_taken
    }

    pub(super) fn dispatch_iq_to_listeners(
        &mut self,
        request: RoomRequest<'_>,
        effects: &mut Effects,
    ) -> Option<IqResult> {
        let mut response = None;
        each!(L => response = response.or_else(|| L::handle_iq(&mut RoomView::new(self, request.now, effects), request)));
        response
    }

    pub(super) fn listener_disco_fields(
        &mut self,
        request: RoomRequest<'_>,
        effects: &mut Effects,
    ) -> Vec<InfoField> {
        let mut fields = Vec::new();
        each!(L => fields.extend(L::disco_field(&RoomView::new(self, request.now, effects), request)));
        fields
    }

    /// Passes an expired timer to the listener that set it.
    pub(super) fn on_listener_timer(&mut self, now: Now, token: u64, effects: &mut Effects) {
        let (index, timer) = split_timer_token(token);
        each!(L => if index == listener_index::<L>() { L::on_timer(&mut RoomView::new(self, now, effects), timer) });
    }

    pub(super) fn recover_listeners(&mut self, record: &StoredRecord) {
        each!(L => if let Some((_, recover)) = L::RECORDS.iter().find(|(name, _)| matches_record_name(&record.key, name)) {
            recover(self.listeners.entry(), &record.value);
        });
    }

    /// Resets the listeners' state after the room's data was erased.
    pub(super) fn reset_listeners(&mut self) {
        each!(L => if !L::OUTLIVES_ROOM { self.listeners.remove::<L>() });
    }

    pub(super) fn import_by_listener(
        &mut self,
        now: Now,
        record: &TransferRecord,
        effects: &mut Effects,
    ) -> ImportResult {
        let mut import_result = None;
        each!(L => import_result = import_result.or_else(|| L::import(&mut RoomView::new(self, now, effects), record)));
        import_result.unwrap_or_else(|| Err("this kind of data is not supported for a room".to_owned()))
    }

    pub(super) fn is_membership_managed(&self) -> bool {
        let mut is_membership_managed = false;
        each!(L => is_membership_managed |= self.listeners.get().is_some_and(L::manages_membership));
        is_membership_managed
    }

    pub(super) fn assigned_name(&self) -> Option<&str> {
        let mut name = None;
        each!(L => name = name.or_else(|| self.listeners.get().and_then(L::assigned_name)));
        name
    }

    pub(super) fn is_member_managed(&self, user: &BareJid) -> bool {
        let mut is_managed = false;
        each!(L => is_managed |= self.listeners.get().is_some_and(|listener| L::manages_member(listener, user)));
        is_managed
    }
}
