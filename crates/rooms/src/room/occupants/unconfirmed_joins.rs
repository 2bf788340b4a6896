//! Join requests from other servers whose response is not acknowledged: the list of occupants, the client's own
//! presence, the history and the subject.
//!
//! The response waits in the entity of the client's domain, which stores nothing. So the room stores the request until a
//! [receipt](super::unconfirmed) covers the response. If that entity or the room is lost before, the client gets the
//! whole response again, as if it had repeated its request (XEP-0045 17.3).

use super::lists::{AfterListAction, OccupantListTransfer};
use crate::room::Room;
use stentor_engine::{Effects, EntityKey, Now, StoredRecord};
use stentor_entity_core::room_model::collection::ENTERING;
use stentor_xmpp::{FullJid, Stanza};

/// The prefix of these records in [`ENTERING`]. The client's address follows. No address begins like this.
const RECORD_PREFIX: &str = "unconfirmed ";

#[derive(Debug)]
pub(super) struct UnconfirmedJoin {
    request: Stanza,
    pub domain: EntityKey,
    response: ResponseState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ResponseState {
    /// The client is getting the list of occupants.
    Sending,
    /// The client is getting the list of occupants again, without having asked again.
    Resending,
    /// The response ends with the change of this number.
    Sent(u64),
    /// A part of the response may be lost.
    Lost,
}

fn record_name(client: &FullJid) -> String {
    format!("{RECORD_PREFIX}{client}")
}

impl Room {
    /// Restores a record of [`ENTERING`]. Returns false if it is not that of an unconfirmed join.
    pub(super) fn recover_join(&mut self, record: &StoredRecord, effects: &mut Effects) -> bool {
        let Some(client) = record.key.strip_prefix(RECORD_PREFIX) else { return false };
        let Ok(client) = FullJid::parse(client) else { return true };
        if let Some(request) = Stanza::from_bytes(&record.value)
            && let Some(domain) = self.hosts.entity_of(&client.to_jid())
        {
            // A client that was still getting the list has begun again.
            let join = UnconfirmedJoin { request, domain, response: ResponseState::Lost };
            self.unconfirmed.joins.entry(client).or_insert(join);
            self.schedule_receipt_request(effects);
        } else {
            effects.delete(ENTERING, record.key.clone());
        }
        true
    }

    /// Stores the join request that this list responds to, if its client is on another server.
    pub(super) fn track_join(&mut self, now: Now, list: &OccupantListTransfer, effects: &mut Effects) {
        let (AfterListAction::Enter(request) | AfterListAction::Welcome(request)) = &list.then else {
            return;
        };
        let Some(domain @ EntityKey::Domain(_)) = self.hosts.entity_of(&list.client.to_jid()) else { return };
        effects.put(ENTERING, record_name(&list.client), request.to_bytes());
        self.unconfirmed.await_receipt(domain.clone());
        let response = if self.is_resending_join(&list.client) {
            ResponseState::Resending
        } else {
            ResponseState::Sending
        };
        let join = UnconfirmedJoin { request: request.clone(), domain, response };
        self.unconfirmed.joins.insert(list.client.clone(), join);
        self.begin_rounds(now, effects);
        self.schedule_receipt_request(effects);
    }

    /// True if this client is getting a response again that may have been lost.
    pub(super) fn is_resending_join(&self, client: &FullJid) -> bool {
        self.unconfirmed.joins.get(client).is_some_and(|join| join.response == ResponseState::Resending)
    }

    /// Records that the last stanza of the response to this client was sent, and asks for the receipt.
    pub(super) fn record_join_sent(&mut self, client: &FullJid, effects: &mut Effects) {
        if self.unconfirmed.joins.get(client).is_none_or(|join| join.response == ResponseState::Lost) {
            return;
        }
        let change = self.unconfirmed.next_change();
        let Some(join) = self.unconfirmed.joins.get_mut(client) else { return };
        join.response = ResponseState::Sent(change);
        let domain = join.domain.clone();
        self.request_receipt(&domain, effects);
    }

    /// Forgets the join requests whose responses a domain has acknowledged, up to this change.
    pub(super) fn confirm_joins(&mut self, domain: &EntityKey, change: u64, effects: &mut Effects) {
        let is_confirmed = |_: &FullJid, join: &mut UnconfirmedJoin| {
            join.domain == *domain && matches!(join.response, ResponseState::Sent(sent) if sent <= change)
        };
        for (client, _) in self.unconfirmed.joins.extract_if(.., is_confirmed) {
            effects.delete(ENTERING, record_name(&client));
        }
    }

    /// Records that the entity of a domain was lost with the responses that it had.
    pub(super) fn mark_joins_lost(&mut self, domain: &EntityKey) {
        for join in self.unconfirmed.joins.values_mut().filter(|join| join.domain == *domain) {
            join.response = ResponseState::Lost;
        }
    }

    /// Sends the responses again that may be lost. Forgets the requests of clients that are not in the room.
    pub(super) fn resend_lost_joins(&mut self, now: Now, effects: &mut Effects) {
        let mut lists = Vec::new();
        let mut gone = Vec::new();
        for (client, join) in &self.unconfirmed.joins {
            match self.occupants.by_client(client) {
                _ if self.occupant_lists.contains(client) => {}
                None => gone.push(client.clone()),
                Some(occupant) if join.response == ResponseState::Lost => {
                    // The client may have changed its nickname since.
                    let request = join.request.clone().with_to(&occupant.address);
                    lists.push(OccupantListTransfer::new(
                        client,
                        &occupant.address,
                        AfterListAction::Welcome(request),
                    ));
                }
                Some(_) => {}
            }
        }
        for client in gone {
            self.unconfirmed.joins.remove(&client);
            effects.delete(ENTERING, record_name(&client));
        }
        for list in lists {
            if let Some(join) = self.unconfirmed.joins.get_mut(&list.client) {
                join.response = ResponseState::Resending;
            }
            self.begin_list(now, list, effects);
        }
    }
}
