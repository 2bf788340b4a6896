//! An account as one listener sees it, and the operations that the listener can call on it.

use super::contacts::Roster;
use super::fact::AccountFact;
use super::feature::IqTarget;
use super::iq::{self, HandlerResponse, HandlerResult, IqRequest, RequestOrigin};
use super::listener::{AccountListener, AllListeners, listener_index};
use super::messages::Inbox;
use super::received::{FilterStep, ReceivedStanza};
use super::sessions::{ClientListenerData, Resource};
use super::{User, UserContinuation};
use std::cell::OnceCell;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use stentor_engine::{
    Effects, EntityEvent, EntityKey, LogId, Now, OutgoingEffect, QueryResult, ResourceProperties,
    RoomCursors, StoreQuery,
};
use stentor_entity_core::Hosts;
use stentor_entity_core::account_model::collection::SUBSCRIPTIONS;
use stentor_entity_core::account_model::status::AccountStatus;
use stentor_entity_core::archive::ArchiveIdCipher;
use stentor_entity_core::delivery::ReliableDelivery;
use stentor_entity_core::delivery::entry::contact;
use stentor_entity_core::groups::GroupMemberState;
use stentor_entity_core::protocol::groups::GroupUpdate;
use stentor_entity_core::stanza::notification_filter::NotificationKind;
use stentor_entity_core::state::{ListenerEffects, READS_MAX};
use stentor_entity_core::transfer::ImportState;
use stentor_entity_core::webhooks::EventDraft;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaError};

/// Entries of a chat that are searched for waiting messages: ten times as many as wait by default.
const SETTLED_ROWS_MAX: u32 = 10_000;

/// An account during one event. It dereferences to the listener's state, which takes no memory before its first change.
pub(crate) struct AccountView<'a, L> {
    pub now: Now,
    pub out: ListenerEffects<'a>,
    user: &'a mut User,
    default_state: OnceCell<L>,
}

impl<L: AccountListener> Deref for AccountView<'_, L> {
    type Target = L;

    fn deref(&self) -> &L {
        self.user.listeners.get().unwrap_or_else(|| self.default_state.get_or_init(L::default))
    }
}

impl<L: AccountListener> DerefMut for AccountView<'_, L> {
    fn deref_mut(&mut self) -> &mut L {
        self.user.listeners.entry()
    }
}

impl<'a, L: AccountListener> AccountView<'a, L> {
    #[inline]
    pub(super) fn new(user: &'a mut User, now: Now, effects: &'a mut Effects) -> Self {
        Self {
            now,
            out: ListenerEffects { effects, listener_index: listener_index::<L>() },
            user,
            default_state: OnceCell::new(),
        }
    }

    /// The listener's state, if it was ever changed. Unlike dereferencing, this builds no default state, so it is for
    /// checks that run at every event.
    #[inline]
    pub(crate) fn existing_state(&self) -> Option<&L> {
        self.user.listeners.get()
    }

    pub(crate) fn jid(&self) -> &BareJid {
        &self.user.jid
    }

    pub(crate) fn hosts(&self) -> &Arc<Hosts> {
        &self.user.hosts
    }

    pub(crate) fn status(&self) -> AccountStatus {
        self.user.status()
    }

    pub(crate) fn member_state(&self) -> GroupMemberState {
        self.user.member_state()
    }

    pub(crate) fn clients(&self) -> &[Resource] {
        &self.user.resources
    }

    /// True if the takeover has missed a member, whose sessions may still attach.
    pub(crate) fn may_clients_attach_late(&self) -> bool {
        self.user.online.may_attach_late
    }

    pub(crate) fn roster(&self) -> &Roster {
        &self.user.roster
    }

    pub(crate) fn inbox(&self) -> &Inbox {
        &self.user.inbox
    }

    pub(crate) fn delivery(&self) -> &ReliableDelivery {
        &self.user.delivery
    }

    /// The names that clients use for log entries.
    pub(crate) fn ids(&self) -> &ArchiveIdCipher {
        &self.user.ids
    }

    /// True for the account itself, and for those who are subscribed to it.
    pub(crate) fn sees_presence(&self, who: &Jid) -> bool {
        self.user.sees_presence(who)
    }

    pub(crate) fn is_blocked(&self, other: &Jid) -> bool {
        self.user.is_blocked(other)
    }

    pub(crate) fn is_from_blocked(&self, stanza: &Stanza) -> bool {
        self.user.is_from_blocked(stanza)
    }

    /// Decides whether `actor` may reach the account with a stanza that the listener handles itself. If the outcome is
    /// `Deferred`, `filter_incoming` has to return it, and gets its stanza again later.
    pub(crate) fn check_reach(&mut self, actor: &Jid, stanza: &Stanza) -> FilterStep {
        self.user.check_reach(actor, ReceivedStanza::new(self.now, stanza, true), self.out.effects)
    }

    /// True if a message in a room's log, by this author, counts as a new message for the person.
    pub(crate) fn counts(&self, message: &Stanza, author: &BareJid) -> bool {
        self.user.counted_kind(message, Some(author)).is_some()
    }

    /// The reason for notifying the person of a received stanza now. `None` if it must cause no notification.
    pub(crate) fn notification_kind(&self, stanza: &Stanza) -> Option<NotificationKind> {
        self.user.notification_kind(stanza, self.now.unix)
    }

    /// True if the chat of a received stanza is muted in the list of chats now.
    pub(crate) fn is_chat_muted(&self, stanza: &Stanza) -> bool {
        self.user.is_muted(stanza, self.now.unix)
    }

    /// True if the person wants no notification of a message in this chat, by the result of the query for its bookmark.
    /// A message whose stanza is not known any more may have been a mention.
    pub(crate) fn is_muted_by_bookmark(
        &self,
        bookmark: Option<&QueryResult>,
        chat: &str,
        stanza: Option<&Stanza>,
    ) -> bool {
        self.user.is_muted_by_bookmark(bookmark, chat, stanza)
    }

    /// Why a message from this address would be refused now, in words for an operator.
    pub(crate) fn rejection_reason(&self, from: &Jid) -> Option<String> {
        self.user.rejection_reason(from)
    }

    /// True if messages with this address are archived.
    pub(crate) fn archives(&self, with: &Jid) -> bool {
        self.user.has_archive() && self.user.wants_archived(with)
    }

    /// A view of all listeners, for lookups such as the groups of the account.
    pub(crate) fn all_listeners(&self) -> AllListeners<'_> {
        self.user.all_listeners()
    }

    /// True if this is a room's address, and only the store knows whether the account subscribes to it.
    pub(crate) fn may_subscribe_unloaded(&self, address: &str) -> bool {
        self.all_listeners().must_read_subscription(address)
            && address.split_once('@').is_some_and(|(_, domain)| self.hosts().is_room_service(domain))
    }

    /// When the last account with this name was removed, in milliseconds since 1970 UTC. Zero if none was.
    pub(crate) fn last_removal(&self) -> u64 {
        self.user.last_removal()
    }

    /// When the account was created here, in milliseconds since 1970 UTC.
    pub(crate) fn created(&self) -> u64 {
        self.user.account.as_ref().map_or(0, |account| account.created)
    }

    /// Borrows the listener's state and effects mutably, together with the clients.
    pub(crate) fn split(&mut self) -> (&mut L, &[Resource], &mut ListenerEffects<'a>) {
        (self.user.listeners.entry(), &self.user.resources, &mut self.out)
    }

    /// The listeners' notes about a client. They do not move with it to the next user.
    pub(crate) fn client_data(&mut self, client: usize) -> Option<&mut ClientListenerData> {
        self.user.resources.get_mut(client).map(|resource| &mut resource.listener_data)
    }

    /// Changes the properties and room cursors that move with a client to the next user. Its session gets a snapshot if
    /// `change` returns true.
    pub(crate) fn update_client(
        &mut self,
        client: usize,
        change: impl FnOnce(&mut ResourceProperties, &mut Option<RoomCursors>) -> bool,
    ) {
        if let Some(resource) = self.user.resources.get_mut(client)
            && change(&mut resource.properties, &mut resource.room_cursors)
        {
            resource.send_snapshot(self.out.effects);
        }
    }

    /// The state of the import that is in progress.
    pub(crate) fn imported(&mut self) -> &mut ImportState {
        self.user.imported.get_or_insert_default()
    }

    /// True if an import has created the account, or is creating it.
    pub(crate) fn is_imported(&self) -> bool {
        self.user.imported.is_some()
    }

    /// Queries the store, and continues with the results. Returns false if the listener has too many pending queries.
    pub(crate) fn query(
        &mut self,
        queries: Vec<StoreQuery>,
        then: impl FnOnce(&mut AccountView<'_, L>, Vec<QueryResult>) + Send + 'static,
    ) -> bool {
        let index = self.out.listener_index;
        let pending = self.user.queries.count(
            |continuation| matches!(continuation, UserContinuation::Listener(owner, _) if *owner == index),
        );
        if pending >= READS_MAX {
            return false;
        }
        let continuation: ListenerContinuation = Box::new(|user, now, query_result, effects| {
            then(&mut AccountView::new(user, now, effects), query_result)
        });
        self.user.queries.query(UserContinuation::Listener(index, continuation), queries, self.out.effects);
        true
    }

    /// True if the account or any listener waits for the store.
    pub(crate) fn has_pending_queries(&self) -> bool {
        !self.user.queries.is_empty()
    }

    /// Sends stanzas that must not be lost.
    pub(crate) fn post(&mut self, stanzas: impl IntoIterator<Item = (EntityKey, Stanza)>) {
        self.user.delivery.post_all(self.now, stanzas.into_iter().collect(), self.out.effects);
    }

    /// Notifies the listeners of an event, and sends it to each webhook that wants it.
    pub(crate) fn emit_event(&mut self, event_draft: EventDraft<'_>) {
        self.emit(AccountFact::EventEmitted(&event_draft));
        self.user.delivery.emit_event(self.now, &self.user.hosts, event_draft, self.out.effects);
    }

    /// Sends a copy of a stanza to this address, unless the account hides from it. It may be lost.
    pub(crate) fn send_copy(&mut self, stanza: &Stanza, to: Jid) {
        self.user.send_copy(stanza, to, self.out.effects);
    }

    /// Sends a message in the account's name.
    pub(crate) fn send(&mut self, origin: RequestOrigin, message: Stanza) -> Result<(), StanzaError> {
        self.user.send(self.now, origin, message, self.out.effects)
    }

    /// Records that a backend has done something for the account that a client would do.
    pub(crate) fn record_backend_use(&mut self) {
        self.user.record_backend_use(self.out.effects);
    }

    /// Sends a component's request to another entity, in the account's name.
    pub(crate) fn send_component_request(&mut self, request: Stanza) -> Result<(), StanzaError> {
        self.user.send_component_request(request, self.out.effects)
    }

    /// Sends a stanza to a client. It is dropped when the stream ends.
    pub(crate) fn deliver(&mut self, client: usize, stanza: &Stanza) {
        self.user.reply(client, stanza, self.out.effects);
    }

    /// An id for a request to a client.
    pub(crate) fn next_iq_id(&mut self, client: usize) -> Option<String> {
        self.user.resources.get_mut(client).map(Resource::next_iq_id)
    }

    /// Notifies the person of a limit, if there is no request to refuse.
    pub(crate) fn notify_limit(&mut self, text: &str) {
        self.user.notify_limit(text, self.out.effects);
    }

    /// Reports one of this listener's own facts to all listeners.
    pub(crate) fn emit(&mut self, fact: AccountFact<'_>) {
        self.user.emit(self.now, fact, self.out.effects);
    }

    /// Lets the account handle a request of the server or of a component.
    pub(crate) fn handle_iq(&mut self, origin: RequestOrigin, target: IqTarget, request: &Stanza) {
        self.user.dispatch_iq(self.now, origin, target, request, self.out.effects);
    }

    /// Passes a request to the later listeners and the core, and returns their response.
    pub(crate) fn call_next(&mut self, target: IqTarget, request: &IqRequest<'_>) -> HandlerResult {
        self.user.dispatch_after(self.out.listener_index, target, request, self.out.effects)
    }

    /// Responds to a request for which the listener has returned [`HandlerResponse::Deferred`].
    pub(crate) fn respond_later(&mut self, request: &Stanza, response: HandlerResult) {
        self.user.respond_later(request, response, self.out.effects);
    }

    /// Lets a client's later stanzas pass this request, whose response is up to somebody outside the server.
    pub(crate) fn stop_waiting_for(&mut self, request: &Stanza) {
        if request.from().is_some_and(|from| from.bare() == self.user.jid.as_str()) {
            self.user.stop_waiting_for(request.from(), request.to(), request.id());
        }
    }

    /// Gives the roster the contacts of a group's update. Returns the number of contacts that do not fit.
    pub(crate) fn share_contacts(&mut self, update: &GroupUpdate) -> usize {
        self.user.share_contacts(self.now, update, self.out.effects)
    }

    /// Stores the name that a contact's account has sent, if its roster item follows it.
    pub(crate) fn update_account_name(&mut self, contact: &BareJid, name: &str) {
        self.user.update_account_name(self.now, contact, name, self.out.effects);
    }

    /// Asks a contact's account for its name, if its roster item follows it.
    pub(crate) fn request_account_name(&mut self, contact: &BareJid) {
        self.user.request_account_name(contact, self.out.effects);
    }

    /// The stanzas that this event has sent to other entities so far.
    pub(crate) fn sent(&self) -> impl Iterator<Item = (&EntityKey, &Stanza)> {
        self.out.effects.outgoing().iter().filter_map(|effect| match effect {
            OutgoingEffect::Event(entity, EntityEvent::Relay(stanza)) => Some((entity, stanza)),
            OutgoingEffect::Event(entity, EntityEvent::Forward(forward)) => Some((entity, &forward.stanza)),
            _ => None,
        })
    }

    /// Applies a change of the account's groups to its open sessions.
    pub(crate) fn apply_restriction(&mut self, was_restricted: bool) {
        self.user.apply_restriction(self.now, was_restricted, self.out.effects);
    }

    /// Changes the presence of each available client, and sends it again.
    pub(crate) fn change_presence(&mut self, change: impl Fn(&mut Stanza)) {
        self.user.change_presence(change, self.out.effects);
    }

    /// Handles a message as if its sender had sent it by reliable delivery. The sender learns of no refusal.
    pub(crate) fn receive_message(&mut self, message: Stanza) {
        self.user.receive(self.now, message, true, self.out.effects);
    }

    /// Passes a message to the connected clients without storing it.
    pub(crate) fn receive_transient(&mut self, message: Stanza) {
        self.user.receive(self.now, message, false, self.out.effects);
    }

    /// The oldest stored message that no client has.
    pub(crate) fn first_undelivered(&self) -> Option<LogId> {
        self.user.inbox.undelivered().next()
    }

    /// Stops offering the archived messages of a chat up to this entry to clients, since the person has read them.
    pub(crate) fn settle_read(&mut self, with: Jid, up_to: LogId) {
        let Some(first) = self.first_undelivered().filter(|first| *first <= up_to) else { return };
        let query = StoreQuery::LogBetween {
            contact: Some(contact(&with)),
            after: LogId(first.0.saturating_sub(1)),
            before: up_to.next(),
            is_backward: false,
            limit: SETTLED_ROWS_MAX,
        };
        self.query(vec![query], move |account, query_result| {
            if let [QueryResult::Log(rows)] = &query_result[..] {
                account.user.settle_read(account.now, &with, rows, account.out.effects);
            }
        });
    }

    /// True if no client has acknowledged the stored message of this entry.
    pub(crate) fn is_waiting(&self, id: LogId) -> bool {
        self.user.inbox.is_held(id).is_some()
    }

    /// Removes the message of an entry that is not archived, if it still waits for a client.
    pub(crate) fn withdraw_entry(&mut self, id: LogId) {
        if self.is_waiting(id) {
            self.user.withdraw_entry(id, self.out.effects);
        }
    }

    /// Removes the messages that `predicate` selects, if they still wait for a client.
    pub(crate) fn withdraw_waiting(&mut self, predicate: impl Fn(&Stanza) -> bool + Send + 'static) {
        if self.user.inbox.undelivered().next().is_none() {
            return;
        }
        self.query(
            vec![StoreQuery::LogOpen { limit: stentor_entity_core::state::stored::ROWS_MAX }],
            |account, query_result| {
                if let [QueryResult::Log(rows)] = &query_result[..] {
                    account.user.withdraw_undelivered(rows, predicate, account.out.effects);
                }
            },
        );
    }

    /// Deletes the messages from exactly this address that `predicate` selects: those that still wait for a client, and
    /// those in the archive after the entry `after`. If the deletion fails, `on_done` is not called.
    pub(crate) fn delete_received(
        &mut self,
        sender: &Jid,
        after: LogId,
        predicate: impl Fn(&Stanza) -> bool + Send + 'static,
        on_done: impl FnOnce(&mut AccountView<'_, L>) + Send + 'static,
    ) {
        let on_done = Box::new(move |user: &mut User, now: Now, effects: &mut Effects| {
            on_done(&mut AccountView::new(user, now, effects));
        });
        self.user.delete_received(
            self.now,
            sender.clone(),
            after,
            Box::new(predicate),
            on_done,
            self.out.effects,
        );
    }

    /// Handles presence as if a contact had sent it.
    pub(crate) fn receive_presence(&mut self, presence: &Stanza) {
        self.user.receive_availability(self.now, presence, self.out.effects);
    }
}

/// Continues a listener's work with the results of its store queries.
pub(super) type ListenerContinuation = Box<dyn FnOnce(&mut User, Now, Vec<QueryResult>, &mut Effects) + Send>;

/// The handler result that queries the store, and continues the request. None of the rows is [`QueryResult::Failed`].
pub(crate) fn query_then<L: AccountListener>(
    queries: Vec<StoreQuery>,
    next: impl FnOnce(&mut AccountView<'_, L>, &IqRequest<'_>, Vec<QueryResult>) -> HandlerResult + Send + 'static,
) -> HandlerResult {
    let next: iq::IqContinuation = Box::new(|user, request, query_result, effects| {
        next(&mut AccountView::new(user, request.now, effects), request, query_result)
    });
    Ok(HandlerResponse::Query(queries, next))
}

/// Continues a request once [`AllListeners::subscriptions`] has the subscriptions to these addresses. They stay in memory
/// for as long as the request goes on querying the store.
pub(crate) fn with_subscriptions<L: AccountListener>(
    account: &mut AccountView<'_, L>,
    addresses: impl IntoIterator<Item = Box<str>>,
    then: impl FnOnce(&mut AccountView<'_, L>) -> HandlerResult + Send + 'static,
) -> HandlerResult {
    let rooms: Vec<Box<str>> =
        addresses.into_iter().filter(|address| account.may_subscribe_unloaded(address)).collect();
    if rooms.is_empty() {
        return then(account);
    }
    let query = StoreQuery::RecordsByKey { collection: SUBSCRIPTIONS, keys: rooms.clone() };
    query_then(vec![query], move |account: &mut AccountView<'_, L>, _, results| {
        if let [QueryResult::Records(records)] = &results[..] {
            account.emit(AccountFact::SubscriptionsRead { rooms: &rooms, records });
        }
        then(account)
    })
}

/// The handler result that waits until no other exclusive request of the account is in flight.
pub(crate) fn exclusive<L: AccountListener>(
    handler: impl FnOnce(&mut AccountView<'_, L>, &IqRequest<'_>) -> HandlerResult + Send + 'static,
) -> HandlerResult {
    iq::exclusive(|user, request, effects| {
        handler(&mut AccountView::new(user, request.now, effects), request)
    })
}

/// Lets a part of a request query the store until it is finished. Then the request continues, with that part's error.
pub(crate) fn and_then<L: AccountListener>(
    account: &mut AccountView<'_, L>,
    request: &IqRequest<'_>,
    part: HandlerResult,
    then: impl FnOnce(&mut AccountView<'_, L>, &IqRequest<'_>, Option<StanzaError>) -> HandlerResult
    + Send
    + 'static,
) -> HandlerResult {
    let Ok(HandlerResponse::Query(queries, next)) = part else { return then(account, request, part.err()) };
    query_then(queries, move |account, request, rows| {
        let part = next(account.user, request, rows, account.out.effects);
        and_then(account, request, part, then)
    })
}
