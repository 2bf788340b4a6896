//! The removal of an account. It loses no message: offline messages bounce to their senders as errors, and the
//! messages in the outbox are still sent.

use super::access::AccessScope;
use crate::user::contacts::Roster;
use crate::user::iq::{self, HandlerResult, IqRequest};
use crate::user::messages::Inbox;
use crate::user::{AccountFact, FEATURES, User};
use stentor_engine::{
    CommandReply, Effects, EntityKey, LogId, LogRow, Now, QueryResult, RequestId, StoreQuery,
};
use stentor_entity_core::account_model::collection::{MEMBERSHIPS, SUBSCRIPTIONS};
use stentor_entity_core::account_model::status::check_self_removal;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::node_model::notification::NotificationOutcome;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::SelfRemovalNotice;
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{
    BareJid, IqType, MessageType, Stanza, StanzaCondition, StanzaError, StreamCondition, StreamError, ns,
};

/// The last step of a removal request, which runs once no offline message is left.
type RemovalContinuation = Box<dyn FnOnce(&mut User, &IqRequest<'_>, &mut Effects) + Send>;

impl User {
    /// Removes the account for an operator, who gets the reply under `request_id`, or for the server itself.
    pub(super) fn remove_for(&mut self, now: Now, request_id: Option<RequestId>, effects: &mut Effects) {
        let finish = move |user: &mut Self, now, effects: &mut Effects| {
            let reply = user.remove(now, effects);
            if let Some(request_id) = request_id {
                effects.reply(request_id, reply);
            }
        };
        if self.account.is_none() || !self.must_read_before_removal() {
            return finish(self, now, effects);
        }
        let mut request = Stanza::iq(IqType::Set, "remove").with_from(self.jid.to_domain());
        request.set_to(Some(self.jid.to_jid()));
        request.push(&ElementBuilder::new("remove", ns::REGISTER).build());
        let (queries, next) =
            self.bounce_query(Box::new(move |user, request, effects| finish(user, request.now, effects)));
        self.read_for_server(&request, queries, next, effects);
    }

    /// Removes the account for its own client. The result is the last stanza on that client's stream.
    pub(super) fn remove_for_client(
        &mut self,
        request: &IqRequest<'_>,
        effects: &mut Effects,
    ) -> HandlerResult {
        let users_may_delete = self.host.as_ref().is_some_and(|host| host.users_delete_account);
        check_self_removal(users_may_delete, self.has_role(request.now))
            .map_err(|error| StanzaError::new(StanzaCondition::NotAllowed).with_text(error.to_string()))?;
        if self.hosts.can_undo_deletion && !stentor_xmpp::is_guest(&self.jid) {
            return self.request_deletion(request, effects);
        }
        let finish = |user: &mut Self, request: &IqRequest<'_>, effects: &mut Effects| {
            if let Some(index) = request.origin.client() {
                user.reply(index, &request.stanza.result_reply(None), effects);
            }
            let is_removed = user.remove(request.now, effects) == CommandReply::Done;
            if is_removed && !stentor_xmpp::is_guest(&user.jid) {
                effects.call(SelfRemovalNotice {}.to_iq().with_from(user.jid.to_jid()));
            }
        };
        self.bounce_and_finish(request, Box::new(finish), effects)
    }

    fn bounce_and_finish(
        &mut self,
        request: &IqRequest<'_>,
        continuation: RemovalContinuation,
        effects: &mut Effects,
    ) -> HandlerResult {
        if self.must_read_before_removal() {
            let (queries, next) = self.bounce_query(continuation);
            return Ok(iq::HandlerResponse::Query(queries, next));
        }
        continuation(self, request, effects);
        Ok(iq::HandlerResponse::Deferred)
    }

    /// True if the account has offline messages, or rooms that are not loaded with it.
    pub(super) fn must_read_before_removal(&self) -> bool {
        self.inbox.undelivered().next().is_some()
            || [MEMBERSHIPS, SUBSCRIPTIONS]
                .into_iter()
                .any(|collection| self.all_listeners().has_records_in(collection))
    }

    /// The queries for the offline messages and the further rooms, and the continuation that bounces the messages and
    /// leaves the rooms. Messages that arrive meanwhile cause another query.
    pub(super) fn bounce_query(
        &self,
        continuation: RemovalContinuation,
    ) -> (Vec<StoreQuery>, iq::IqContinuation) {
        let waiting: Vec<LogId> = self.inbox.undelivered().collect();
        let next: iq::IqContinuation = Box::new(move |user, request, query_result, effects| {
            let [
                QueryResult::Log(rows),
                QueryResult::Records(memberships),
                QueryResult::Records(subscriptions),
            ] = &query_result[..]
            else {
                return Err(StanzaCondition::InternalServerError.into());
            };
            user.bounce_messages(request.now, &waiting, rows, effects);
            user.emit(request.now, AccountFact::LeavingRooms { memberships, subscriptions }, effects);
            user.bounce_and_finish(request, continuation, effects)
        });
        let all = |collection| StoreQuery::Records { collection, after: None, limit: ROWS_MAX };
        (vec![StoreQuery::LogOpen { limit: ROWS_MAX }, all(MEMBERSHIPS), all(SUBSCRIPTIONS)], next)
    }

    /// Settles these offline messages. The same write stores the errors for their senders.
    fn bounce_messages(&mut self, now: Now, waiting: &[LogId], rows: &[LogRow], effects: &mut Effects) {
        let open: Vec<LogId> =
            self.inbox.undelivered().filter(|id| waiting.binary_search(id).is_ok()).collect();
        let returned = rows.iter().filter(|row| open.binary_search(&row.id).is_ok());
        let errors =
            returned.filter_map(|row| self.error_for(&LogEntry::from_row(row).ok()?.stanza)).collect();
        self.delivery.post_all(now, errors, effects);
        for id in open {
            self.inbox.decide_outcome(id, NotificationOutcome::Dropped);
            self.inbox.mark_delivered(id);
        }
        self.report_outcomes(now, effects);
        self.settle_acknowledged();
        self.write_settled(now, effects);
    }

    /// The error for an offline message. `None` if its sender is removed too, or expects none.
    fn error_for(&self, message: &Stanza) -> Option<(EntityKey, Stanza)> {
        let (is_removed_too, condition, text) = match self.is_closed {
            true => (
                self.is_from_own_host(message),
                StanzaCondition::Gone,
                "The recipient's domain was removed before the message was delivered.",
            ),
            false => (
                message.from().is_some_and(|from| from.bare() == self.jid.as_str()),
                StanzaCondition::ServiceUnavailable,
                "The recipient's account was removed before the message was delivered.",
            ),
        };
        if is_removed_too || message.message_type() == MessageType::Headline {
            return None;
        }
        let error = message.error_reply(StanzaError::new(condition).with_text(text))?;
        Some((self.hosts.entity_of(error.to()?)?, error))
    }

    /// Ends the sessions and subscriptions, and erases the account's data.
    pub(super) fn remove(&mut self, now: Now, effects: &mut Effects) -> CommandReply {
        let Some(account) = self.account.take() else { return CommandReply::NotFound };
        let error = StreamError::new(StreamCondition::NotAuthorized).with_text("the account was removed");
        self.end_access(now, AccessScope::Devices(&|_| true), &error, effects);
        let contacts: Vec<BareJid> = self.roster.iter().map(|item| item.jid.clone()).collect();
        for contact in contacts {
            self.cancel_subscriptions(now, &contact, effects);
        }
        self.clear_name(now, account.knows_services, effects);
        self.emit(now, AccountFact::Removed, effects);
        CommandReply::Done
    }

    /// Erases all that is stored under the name, and reports the removal to its rooms, its nodes and its host.
    pub(super) fn clear_name(&mut self, now: Now, knows_services: bool, effects: &mut Effects) {
        self.erase_stored(effects);
        self.disabled = None;
        self.mute = None;
        self.roster = Roster::default();
        if !stentor_xmpp::is_guest(&self.jid) {
            // The last id of the log then shows when the account was removed.
            self.delivery.next_id(now.unix);
            self.delivery.preserve_tail(effects);
        }
        self.inbox = Inbox::default();
        self.settled.clear();
        self.online.clear();
        self.streams.clear();
        self.emit(now, AccountFact::Removing { knows_services }, effects);
        self.reset_listeners();
        for feature in FEATURES.iter() {
            (feature.on_removed)(self, now, effects);
        }
    }
}
