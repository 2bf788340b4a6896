//! XEP-0313 Message Archive Management, version 1.1.3: the account's log, as its clients can read it. This module
//! decides what is archived. [`stentor_entity_core::archive`] handles the queries, as for any archive. Messages of
//! rooms are in the rooms' archives (6.1.1 leaves that to the server).
//!
//! Section 8 recommends the error `forbidden` for the archive of somebody else. Here the error is
//! `service-unavailable`, as for an address without an account (RFC 6121 8.5.1). So nobody learns who has an account.

use super::deletion::{self, DELETED_RECORD, PURGE_NS};
use super::must_store;
use super::xep_0441_preferences::preferences;
use crate::user::feature::{IqTarget, MessageHandling, ProtocolFeature, StanzaDirection};
use crate::user::iq::{HandlerResponse, HandlerResult, IqContinuation, IqRequest, RequestOrigin, exclusive};
use crate::user::sessions::StanzaSource;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User, UserContinuation};
use std::collections::BTreeSet;
use stentor_engine::{Effects, LogId, LogRow, Now, QueryResult, RequestId};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::archive::{
    self, ArchiveIdCipher, ArchiveQuery, ArchiveSource, ArchiveStep, ID_KEY_RECORD,
};
use stentor_entity_core::delivery::entry::{LogEntry, contact};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::archive::DeleteArchived;
use stentor_entity_core::stanza::xep_0359_stanza_ids::strip_own;
use stentor_entity_core::state::stored;
use stentor_entity_core::{ArchiveRetention, HostProfile};
use stentor_xmpp::{Jid, Stanza, StanzaCondition, ns};

/// Some clients look for the features at the account, some at the server.
pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: archive::FEATURES,
    account_features: &[
        ns::ARCHIVE,
        ns::ARCHIVE_EXTENDED,
        ns::ARCHIVE_GROUPCHAT_FIELD,
        ns::FULLTEXT,
        PURGE_NS,
    ],
    requests: &[
        (IqTarget::OwnAccount, ns::ARCHIVE, handle_request),
        (IqTarget::OwnAccount, PURGE_NS, deletion::handle_purge),
        (IqTarget::Operator, DeleteArchived::NAMESPACE, deletion::handle_operator),
    ],
    messages: Some(|user, direction, stanza| MessageHandling {
        is_archived: user.is_archived(direction, stanza),
        ..MessageHandling::default()
    }),
    is_enabled: HostProfile::has_archive,
    records: &[
        (ID_KEY_RECORD, |user, record| user.ids = ArchiveIdCipher::recover(record)),
        (DELETED_RECORD, |user, record| user.deleted = stored::decode(record)),
    ],
    on_timer: |user, _, timer, effects| {
        if timer == UserTimer::Retention {
            user.expiry.on_timer((&mut user.queries, UserContinuation::Expired), effects);
        }
    },
    on_removed: |user, _, effects| {
        user.ids = ArchiveIdCipher::default();
        user.deleted = None;
        user.expiry.cancel(effects);
    },
    ..ProtocolFeature::named("XEP-0313", "Message Archive Management", "1.1.3")
};

fn handle_request(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    if request.payload.name() == "prefs" {
        return preferences(user, request, effects);
    }
    let begin = |user: &mut User, request: &IqRequest<'_>, effects: &mut Effects| {
        let step = ArchiveQuery::start(request.kind, &request.payload, user)?;
        Ok(run_step(user, request, step, effects))
    };
    // An account runs one search at a time.
    if archive::is_full_text_search(&request.payload) {
        exclusive(begin)
    } else {
        begin(user, request, effects)
    }
}

fn run_step(
    user: &mut User,
    request: &IqRequest<'_>,
    step: ArchiveStep,
    effects: &mut Effects,
) -> HandlerResponse {
    match step {
        ArchiveStep::Query(query, queries) => {
            let continuation: IqContinuation = Box::new(move |user, request, rows, effects| {
                let step = query.resume(user, rows)?;
                Ok(run_step(user, request, step, effects))
            });
            HandlerResponse::Query(queries, continuation)
        }
        ArchiveStep::Respond(found, payload) => {
            let account = user.jid.to_jid();
            let is_search = archive::is_full_text_search(&request.payload);
            for found in found {
                let RequestOrigin::Client(index) = request.origin else { break };
                let source =
                    if is_search { StanzaSource::Transient } else { user.page_source(index, found.id) };
                let Some(resource) = user.resources.get_mut(index) else { break };
                let result = found.to_message(&account, &resource.jid);
                resource.deliver(result, source, effects);
            }
            HandlerResponse::Payload(payload)
        }
    }
}

impl ArchiveSource for User {
    fn ids(&self) -> &ArchiveIdCipher {
        &self.ids
    }

    fn has_aliases(&self) -> bool {
        self.imported.is_some()
    }

    fn max_id_skew(&self) -> u64 {
        self.delivery.max_id_skew()
    }

    fn message(&self, row: &LogRow, with: Option<&Jid>) -> Option<Stanza> {
        let entry = LogEntry::from_row(row).ok().filter(|entry| entry.is_archived)?;
        if let Some(with) = with {
            let is_with =
                |jid: &Jid| if with.is_bare() { jid.to_bare() == with.to_bare() } else { jid == with };
            let [from, to] = [entry.stanza.from(), entry.stanza.to()].map(|jid| jid.is_some_and(is_with));
            // 4.1.1: for the own address, only messages from the account to itself.
            let is_own = with.is_bare() && with.to_bare() == self.jid;
            if !(if is_own { from && to } else { from || to }) {
                return None;
            }
        }
        let mut stanza = entry.stanza;
        strip_own(&mut stanza, &self.jid);
        Some(stanza)
    }

    fn may_be_deleted(&self, id: LogId) -> bool {
        self.deleted.as_deref().is_some_and(|deleted| deleted.contains(id))
    }

    fn contact(&self, with: &Jid) -> Result<Option<Box<str>>, StanzaCondition> {
        // 4.1.1: one of the account's clients has exchanged messages with any contact.
        let is_own_client = !with.is_bare() && with.to_bare() == self.jid;
        Ok((!is_own_client).then(|| contact(with)))
    }
}

impl User {
    /// A client gets a log entry in a page of the archive. If no client has acknowledged the entry yet, it is not
    /// delivered to this one again. It waits again if the client does not acknowledge the page. Without stream
    /// management, the next stanza of the client shows that it has read the page.
    fn page_source(&mut self, index: usize, id: LogId) -> StanzaSource {
        let waiting = self.inbox.waiting.get(&id).filter(|waiting| !waiting.is_delivered);
        let Some((waiting, resource)) = waiting.zip(self.resources.get(index)) else {
            return StanzaSource::Transient;
        };
        let is_for_other = waiting.addressed_resource.as_deref().is_some_and(|name| {
            let exists = || self.resources.iter().any(|other| other.name() == name);
            name != resource.name() && (waiting.is_device_only || (!waiting.is_shared && exists()))
        });
        if is_for_other {
            return StanzaSource::Transient;
        }
        self.hold_entry(id);
        let Some(resource) = self.resources.get_mut(index) else { return StanzaSource::Transient };
        resource.end_offer(id);
        if resource.management.is_some() {
            return StanzaSource::ArchivePage(id);
        }
        resource.unread.push(id);
        StanzaSource::Transient
    }

    /// True if the account has an archive.
    pub(crate) fn has_archive(&self) -> bool {
        self.host.as_deref().is_some_and(HostProfile::has_archive)
    }

    /// 6.1.1: whether a message is archived. This holds for messages with content, and for errors to the account's
    /// own messages. A message that must not be stored permanently still waits for its recipient (XEP-0334 3.2).
    fn is_archived(&self, direction: StanzaDirection, stanza: &Stanza) -> bool {
        let is_reliable = must_store(stanza) || stanza.is_error();
        let other = if direction == StanzaDirection::Sent { stanza.to() } else { stanza.from() };
        is_reliable
            && !stanza.has_child("no-permanent-store", ns::HINTS)
            && other.is_some_and(|other| self.wants_archived(other) && !self.is_blocked(other))
    }

    /// Begins to remove old entries, and replies when that is done.
    pub(crate) fn expire(&mut self, now: Now, request_id: RequestId, effects: &mut Effects) {
        let archive =
            self.host.as_ref().filter(|host| host.has_archive()).map_or(ArchiveRetention::Off, |h| h.archive);
        match archive.oldest_retained(self.hosts.expiry_time(now.unix)) {
            Some(oldest) if self.account.is_some() => {
                self.delivery.begin_retention_check(oldest);
                self.expiry.begin(
                    oldest,
                    Some(request_id),
                    (&mut self.queries, UserContinuation::Expired),
                    effects,
                );
            }
            _ => effects.reply(request_id, stentor_engine::CommandReply::Done),
        }
    }

    /// Removes old entries, except those for which a recipient or any client still waits. Unlike a deletion,
    /// retention takes no message away from a sleeping client. A later run removes the entry.
    pub(crate) fn remove_expired(&mut self, now: Now, query_result: &[QueryResult], effects: &mut Effects) {
        let mut expiry = std::mem::take(&mut self.expiry);
        let removed = expiry.remove(
            query_result,
            |id| self.is_in_flight(id),
            &self.delivery,
            UserTimer::Retention.token(),
            effects,
        );
        self.expiry = expiry;
        if let Some(last) = removed.iter().max() {
            self.emit(now, AccountFact::Truncated(*last), effects);
            self.emit(now, AccountFact::Pruned, effects);
        }
    }

    /// Removes entries on an operator's command, except the messages that no client has received.
    pub(crate) fn remove_archived(&mut self, now: Now, ids: &[LogId], effects: &mut Effects) {
        let is_delivered = |id: &LogId| self.inbox.is_held(*id).is_none() && !self.delivery.is_unsettled(*id);
        let delivered: BTreeSet<LogId> = ids.iter().copied().filter(is_delivered).collect();
        self.erase_entries(now, &delivered, effects);
        if let Some(last) = delivered.last() {
            self.emit(now, AccountFact::Truncated(*last), effects);
            self.emit(now, AccountFact::Pruned, effects);
        }
    }

    fn is_in_flight(&self, id: LogId) -> bool {
        self.inbox.waiting.contains_key(&id)
            || self.settled.iter().any(|settled| settled.id == id)
            || self.delivery.is_unsettled(id)
    }

    /// Creates the key of the names that clients use for log entries, if the account has none yet.
    pub(crate) fn ensure_id_key(&mut self, unix: u64, effects: &mut Effects) {
        if let Some(record) = self.ids.generate_key(&self.hosts.seed, &self.jid, unix) {
            effects.put(STATE, ID_KEY_RECORD, record);
        }
    }
}
