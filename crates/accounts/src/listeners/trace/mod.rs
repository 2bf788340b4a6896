//! An account's view of its messages with another address, from its log and its state.

mod drops;
mod watch;

use crate::user::{
    AccountFact, AccountListener, AccountView, HandlerResponse, HandlerResult, IqRequest, IqTarget,
    exclusive, query_then,
};
use drops::{DROPS_RECORD, RecentDrops};
use stentor_engine::{EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::trace::{
    DeliveryState, TraceCommand, TraceDirection, TraceEvent, TraceView, describe_error,
};
use stentor_entity_core::admin_tasks::{self, AdminCommand};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::state::ListenerRecoverFn;
use stentor_entity_core::state::stored::{self, ROWS_MAX};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaKind};
use watch::TraceWatch;

/// The watches of an account, the oldest first, and the stanzas that scripts have dropped.
#[derive(Default)]
pub(crate) struct TraceListener {
    watches: Vec<TraceWatch>,
    drops: RecentDrops,
}

/// An account whose messages are traced.
type AccountTraceView<'a> = AccountView<'a, TraceListener>;

impl AccountListener for TraceListener {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(DROPS_RECORD, |trace, record| trace.drops = stored::decode(record).unwrap_or_default())];

    #[inline]
    fn on_fact(account: &mut AccountTraceView<'_>, fact: AccountFact<'_>) {
        if let AccountFact::Dropped { stanza, peer, is_sent, script } = fact {
            account.record_drop(stanza, peer, is_sent, script);
        } else if account.existing_state().is_some_and(|trace| !trace.watches.is_empty()) {
            account.record_fact(fact);
        }
    }

    fn handle_iq(
        account: &mut AccountTraceView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        let is_operator_request = iq_target == IqTarget::Operator && account.jid().local().is_some();
        if !is_operator_request {
            return None;
        }
        let AdminCommand::Trace(command) = request.decode().ok()? else { return None };
        Some(exclusive(|account, _| handle_trace(account, command)))
    }

    fn is_idle(&self) -> bool {
        self.watches.is_empty()
    }
}

/// Describes the last messages with the peer, and watches further ones.
fn handle_trace(account: &mut AccountTraceView<'_>, command: TraceCommand) -> HandlerResult {
    let peer = BareJid::parse(&command.peer).map_err(|_| StanzaCondition::JidMalformed)?;
    account.watch(&peer);
    let queries = vec![command.query(&peer), StoreQuery::LogOpen { limit: ROWS_MAX }];
    let next =
        move |account: &mut AccountTraceView<'_>, _: &IqRequest<'_>, query_result: Vec<QueryResult>| {
            let [QueryResult::Log(archived), QueryResult::Log(open)] = &query_result[..] else {
                return Err(StanzaCondition::InternalServerError.into());
            };
            let is_truncated = archived.len() >= command.events_max() as usize;
            let logged = archived.iter().chain(open).filter_map(|row| {
                let LogEntry { at, direction, stanza, .. } = LogEntry::from_row(row).ok()?;
                account.trace_event(&peer, row.id, (at, &direction, &stanza))
            });
            // The watch has more details than the log. It comes first, because only an entry's first event counts.
            let recorded = account.watched_events(&peer).iter().chain(account.drops.with(&peer));
            let events = recorded.cloned().chain(logged).collect();
            let obstacle = account.rejection_reason(&peer.to_jid());
            let notes = account.diagnostic_notes(&peer);
            Ok(HandlerResponse::Payload(admin_tasks::response_payload(&TraceView {
                obstacle,
                notes,
                ..TraceView::from_events(&command, events, is_truncated)
            })))
        };
    query_then(queries, next)
}

impl AccountTraceView<'_> {
    /// The trace event for a log entry, if that is a message from or to the peer.
    pub(super) fn trace_event(
        &self,
        peer: &BareJid,
        id: LogId,
        (at, entry_direction, stanza): (u64, &EntryDirection, &Stanza),
    ) -> Option<TraceEvent> {
        let (direction, other) = match entry_direction {
            EntryDirection::Out(_) if !stanza.is_error() => (TraceDirection::Sent, stanza.to()),
            EntryDirection::In(_) if stanza.is_error() => (TraceDirection::Bounced, stanza.from()),
            EntryDirection::In(_) => (TraceDirection::Received, stanza.from()),
            EntryDirection::Out(_) | EntryDirection::ToSelf(..) | EntryDirection::Groupchat(_) => {
                return None;
            }
        };
        let is_own = direction != TraceDirection::Sent || stanza.from().is_some_and(|from| !from.is_bare());
        if other?.bare() != peer.as_str() || stanza.kind() != StanzaKind::Message || !is_own {
            return None;
        }
        let state = match direction {
            TraceDirection::Bounced => {
                let error = stanza.error().unwrap_or_else(|| StanzaCondition::UndefinedCondition.into());
                DeliveryState::Refused(describe_error(&error, self.hosts().serves(peer.domain())))
            }
            TraceDirection::Sent | TraceDirection::Received => self.delivery_state(direction, id),
        };
        let mut trace_event = TraceEvent::from_stanza(direction, stanza, at, Some(id), state);
        self.record_push(&mut trace_event);
        Some(trace_event)
    }

    /// The present state of a log entry.
    pub(super) fn delivery_state(&self, direction: TraceDirection, id: LogId) -> DeliveryState {
        if direction != TraceDirection::Sent {
            return self.inbox().is_held(id).map_or(DeliveryState::Done(None), |is_held| {
                let why = match is_held {
                    _ if self.status().is_disabled => "the account is disabled",
                    _ if self.clients().iter().all(|client| client.session.is_none()) => {
                        "no client is connected"
                    }
                    true => "it was sent to a client, which has not acknowledged it",
                    false => "no connected client is ready to receive it yet",
                };
                DeliveryState::Waiting(why.to_owned())
            });
        }
        let Some(sending) = self.delivery().outbox_entry(id) else { return DeliveryState::Done(None) };
        let is_remote = matches!(sending.target, EntityKey::Domain(_));
        match sending.rejection {
            Some(error) => DeliveryState::Refused(describe_error(error, !is_remote)),
            None if sending.is_deferred => {
                DeliveryState::Waiting("the other server cannot be reached".to_owned())
            }
            None if is_remote => DeliveryState::Waiting(
                "the other server has not confirmed it; `stentor s2s show` says why".to_owned(),
            ),
            None => DeliveryState::Waiting("the recipient has not confirmed it".to_owned()),
        }
    }

    /// Records the push that a waiting message has caused, or one after it.
    pub(super) fn record_push(&self, trace_event: &mut TraceEvent) {
        if trace_event.side == TraceDirection::Received
            && matches!(trace_event.state, DeliveryState::Waiting(_))
        {
            let woken_at = self
                .all_listeners()
                .wakeable()
                .into_iter()
                .filter_map(|client| client.woken_at)
                .filter(|at| *at >= trace_event.at);
            trace_event.pushed = trace_event.pushed.or(woken_at.min());
        }
    }

    fn diagnostic_notes(&self, peer: &BareJid) -> Vec<String> {
        let own = self.jid();
        let is_archived = self.archives(&peer.to_jid());
        let is_offline = self.clients().iter().all(|resource| resource.session.is_none());
        let notes = [
            self.status().is_disabled.then(|| format!("{own} is disabled")),
            is_offline.then(|| format!("{own} has no connected client")),
            (!is_archived).then(|| format!("{own} does not archive these messages")),
        ];
        let problems = self.all_listeners().wakeable().into_iter().map(|client| {
            Some(format!("the push service {} of {own} last answered {}", client.service, client.last_error?))
        });
        notes.into_iter().chain(problems).flatten().collect()
    }
}
