//! Removes what a banned person has sent to this account, and what a banned account still has to send.

use super::{json_response, parse_address};
use crate::user::contacts::{SubscriptionActor, SubscriptionType, carbon_sender};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use crate::user::{AccountFact, User};
use std::collections::BTreeSet;
use stentor_engine::{Effects, EntityKey, LogId, LogRow, Now, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult, WithholdResult, next_position};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaKind};

/// Removes a batch of the archived messages. The first batch also includes all offline messages.
pub(super) fn remove(command: PurgeCommand) -> HandlerResult {
    let sender = parse_address(&command.sender)?;
    // No index has the entries of a domain.
    let contact = sender.local().is_some().then_some(&sender);
    let mut queries = vec![command.query(contact, command.start())];
    queries.extend(command.before.is_none().then_some(StoreQuery::LogOpen { limit: ROWS_MAX }));
    let next = move |user: &mut User,
                     request: &IqRequest<'_>,
                     query_result: Vec<QueryResult>,
                     effects: &mut Effects| {
        let (archived, open) = match &query_result[..] {
            [QueryResult::Log(archived)] => (archived, &[][..]),
            [QueryResult::Log(archived), QueryResult::Log(open)] => (archived, &open[..]),
            _ => return Err(StanzaCondition::InternalServerError.into()),
        };
        json_response(&user.purge(request.now, &command, &sender, (archived, open), effects))
    };
    Ok(HandlerResponse::Query(queries, Box::new(next)))
}

impl User {
    fn purge(
        &mut self,
        now: Now,
        command: &PurgeCommand,
        sender: &BareJid,
        (archived, open): (&[LogRow], &[LogRow]),
        effects: &mut Effects,
    ) -> PurgeResult {
        let is_sender = |from: &Jid| is_covered_by(from, sender);
        let is_spam = |row: &&LogRow| {
            LogEntry::from_row(row).is_ok_and(|LogEntry { at, direction, stanza, .. }| {
                let is_message = matches!(direction, EntryDirection::In(_)) && !stanza.is_error();
                is_message && at >= command.since && stanza.from().is_some_and(is_sender)
            })
        };
        let spam =
            |rows: &[LogRow]| rows.iter().filter(is_spam).map(|row| row.id).collect::<BTreeSet<LogId>>();
        let undelivered: BTreeSet<LogId> = self.inbox.undelivered().collect();
        let kept = spam(archived);
        let open = spam(open);
        let requesters = if command.before.is_none() { self.requesters_among(sender) } else { Vec::new() };
        let purge_result = PurgeResult {
            waiting: open.intersection(&undelivered).count() as u64,
            archived: kept.difference(&undelivered).count() as u64,
            requests: requesters.len() as u64,
            is_sole_owner: false,
            next: next_position(archived),
        };
        if command.is_dry {
            return purge_result;
        }
        let waiting = open.iter().filter(|id| self.inbox.waiting.contains_key(*id));
        let erased: BTreeSet<LogId> = waiting.chain(&kept).copied().collect();
        self.erase_entries(now, &erased, effects);
        if !erased.is_empty() {
            self.emit(now, AccountFact::Pruned, effects);
            // Streams also hold messages that have no log entry.
            self.withdraw_unacknowledged(
                |_, stanza, entry| {
                    entry.is_none() && stanza.kind() == StanzaKind::Message && is_from(stanza, sender)
                },
                effects,
            );
        }
        for requester in &requesters {
            let Some(item) = self.roster.get(requester).map(|item| item.without_shares()) else { continue };
            // RFC 6121 3.3.3: as if the sender had withdrawn the request.
            let change = item.subscription.inbound(SubscriptionType::Unsubscribe);
            self.set_subscription(
                now,
                item,
                change.subscription,
                change.push,
                SubscriptionActor::Contact,
                effects,
            );
        }
        purge_result
    }

    /// The addresses whose contact requests wait: the sender's own, or those at its domain.
    fn requesters_among(&self, sender: &BareJid) -> Vec<BareJid> {
        let requests = self.roster.iter().filter(|item| item.pending_request().is_some());
        requests.map(|item| item.jid.clone()).filter(|jid| is_covered_by(&jid.to_jid(), sender)).collect()
    }

    /// Drops the account's messages since this time that wait for other servers. Their sender gets no error.
    pub(super) fn drop_outgoing(
        &mut self,
        now: Now,
        since: u64,
        is_dry: bool,
        effects: &mut Effects,
    ) -> WithholdResult {
        let mut dropped = Vec::new();
        let mut domains = BTreeSet::new();
        let mut in_flight = 0;
        for sending in self.delivery.outbox_entries().filter(|sending| sending.rejection.is_none()) {
            let is_of_client = sending.stanza.from().is_some_and(|from| !from.is_bare());
            match sending.target {
                EntityKey::Domain(domain) if is_of_client && sending.at >= since => {
                    dropped.push(sending.id);
                    domains.insert(domain.to_string());
                }
                EntityKey::Domain(_) => {}
                _ => in_flight += 1,
            }
        }
        if !is_dry {
            self.settled.extend(dropped.iter().filter_map(|id| self.delivery.remove_rejected(*id)));
            self.write_settled(now, effects);
        }
        WithholdResult { dropped: dropped.len() as u64, domains, in_flight }
    }
}

/// True if a message is from this person, or is a copy of such a message.
fn is_from(message: &Stanza, sender: &BareJid) -> bool {
    let copied = carbon_sender(message);
    message.from().into_iter().chain(&copied).any(|from| is_covered_by(from, sender))
}

/// True if an address is this person's, or is at this domain.
fn is_covered_by(address: &Jid, sender: &BareJid) -> bool {
    [address.bare(), address.domain()].contains(&sender.as_str())
}
