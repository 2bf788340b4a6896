//! A client's request for its subscriptions. It goes to the room service, which does not know them. So the account fills
//! in the request, and adds to the response those that are not loaded with it.

use super::account::AccountMucSubView;
use std::collections::BTreeMap;
use stentor_engine::{QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::SUBSCRIPTIONS;
use stentor_entity_core::protocol::subscriptions::RoomSubscription;
use stentor_entity_core::stanza::{limit, mucsub};
use stentor_entity_core::state::stored;
use stentor_xmpp::{IqType, Jid, Stanza, StanzaCondition, StanzaError, StanzaKind, ns};

/// Subscriptions of an account that can list them. The protocol has no pages, and clients limit the size of a stanza.
const LISTED_MAX: usize = 1_000;

fn is_list(stanza: &Stanza, kind: IqType) -> bool {
    stanza.kind() == StanzaKind::Iq
        && stanza.iq_type() == kind
        && stanza.has_child("subscriptions", ns::MUCSUB)
}

/// Replaces the list in a stanza with the current ones among these subscriptions at the service.
fn set_list<'a>(stanza: &mut Stanza, service: &str, all: impl Iterator<Item = &'a RoomSubscription>) {
    let current = all.filter(|subscription| {
        !subscription.is_over && subscription.room.split_once('@').is_some_and(|(_, at)| at == service)
    });
    let list = mucsub::subscriptions_element(
        current.map(|subscription| (Some(&*subscription.room), &*subscription.nick, subscription.log.nodes)),
    );
    stanza.remove(|child| child.namespace == ns::MUCSUB);
    stanza.push(&list);
}

impl AccountMucSubView<'_> {
    fn room_service(&self, address: Option<&Jid>) -> Option<String> {
        address.map(Jid::as_str).filter(|address| self.hosts().is_room_service(address)).map(str::to_owned)
    }

    /// Fills in a request.
    pub(super) fn fill_in_list(&self, request: &mut Stanza) {
        if is_list(request, IqType::Get)
            && let Some(service) = self.room_service(request.to())
        {
            let preloaded =
                self.all.values().filter(|subscription| !self.overflow.is_loaded(&subscription.room));
            set_list(request, &service, preloaded);
        }
    }

    /// Completes a response, and delivers it later. Returns false if the stanza needs none of that.
    pub(super) fn complete_list(&mut self, response: &Stanza) -> bool {
        if !self.overflow.has_records() || !is_list(response, IqType::Result) {
            return false;
        }
        let Some(service) = self.room_service(response.from()) else { return false };
        if self.preloaded_count() + self.overflow.count() > LISTED_MAX {
            let error = limit::quota("subscriptions in one response", LISTED_MAX);
            self.fail_list(response, error);
            return true;
        }
        let query = StoreQuery::Records { collection: SUBSCRIPTIONS, after: None, limit: stored::ROWS_MAX };
        let mut completed = response.clone();
        let is_reading = self.query(vec![query], move |account, results| {
            let [QueryResult::Records(records)] = &results[..] else {
                account.fail_list(&completed, StanzaCondition::InternalServerError.into());
                return;
            };
            let stored: Vec<RoomSubscription> =
                records.iter().filter_map(|record| stored::decode(&record.value)).collect();
            let all: BTreeMap<&str, &RoomSubscription> = stored
                .iter()
                .chain(account.all.values())
                .map(|subscription| (&*subscription.room, subscription))
                .collect();
            set_list(&mut completed, &service, all.into_values());
            account.deliver_list(&completed);
        });
        if !is_reading {
            self.fail_list(response, StanzaCondition::ResourceConstraint.into());
        }
        true
    }

    fn fail_list(&mut self, response: &Stanza, error: StanzaError) {
        let mut request = Stanza::iq(IqType::Get, response.id().unwrap_or_default());
        request.set_from(response.to().cloned());
        request.set_to(response.from().cloned());
        if let Some(error) = request.error_reply(error) {
            self.deliver_list(&error);
        }
    }

    fn deliver_list(&mut self, response: &Stanza) {
        let name = response.to().and_then(Jid::resource);
        if let Some(client) = self.clients().iter().position(|client| name == Some(client.name())) {
            self.deliver(client, response);
        }
    }
}
