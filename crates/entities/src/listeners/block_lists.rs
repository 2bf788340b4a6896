//! Refuses the people on [block lists](crate::HostRules::lists). Accounts spare their contacts, and rooms everybody with an
//! affiliation. The job that fetches the lists is in the crate `jobs`.

use crate::room::{self, JoinTerms, RoomAffiliation, RoomView};
use crate::state::FilterVerdict;
use crate::user::{self, AccountView, FilterStage, FilterStep, named_author};
use stentor_engine::ForwardOutcome;
use stentor_xmpp::{Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns};

fn blocked_error(list: &str) -> StanzaError {
    StanzaError::new(StanzaCondition::Forbidden)
        .with_text(format!("Your address is on the block list {list}."))
}

/// The part of accounts. A host gets the notifications of the lists' sources.
#[derive(Default)]
pub(crate) struct AccountBlockLists;

impl user::AccountListener for AccountBlockLists {
    #[inline]
    fn filter_incoming(
        account: &mut AccountView<'_, Self>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        if filter_stage == FilterStage::Guarded
            && account.jid().local().is_none()
            && stanza.has_child("event", ns::PUBSUB_EVENT)
        {
            account.out.call(stanza.clone());
            return FilterStep::CONSUMED;
        }
        if filter_stage != FilterStage::Last || account.hosts().block_lists().is_none() {
            return FilterStep::Continue;
        }
        let begins_something = match stanza.kind() {
            StanzaKind::Message => {
                !matches!(stanza.message_type(), MessageType::Error | MessageType::Groupchat)
            }
            StanzaKind::Presence => stanza.presence_type() == PresenceType::Subscribe,
            StanzaKind::Iq => false,
        };
        let list_of = |who: &Jid| {
            let is_spared = who.bare() == account.jid().as_str()
                || account.roster().get(&who.to_bare()).is_some_and(|it| it.is_visible());
            account.hosts().find_block_list(who).filter(|_| !is_spared)
        };
        let senders = || stanza.from().cloned().into_iter().chain(named_author(stanza));
        let list = begins_something.then(|| senders().find_map(|who| list_of(&who))).flatten();
        list.map_or(FilterStep::Continue, |list| {
            FilterStep::Done(ForwardOutcome::Rejected(blocked_error(list)))
        })
    }
}

/// The part of rooms.
#[derive(Default)]
pub(crate) struct RoomBlockLists {
    /// The revision of the lists by which the occupants were last checked.
    checked_revision: u64,
}

impl RoomView<'_, RoomBlockLists> {
    fn find_block_list(&self, who: &Jid) -> Option<&str> {
        self.hosts().find_block_list(who).filter(|_| self.affiliation_of(who) < RoomAffiliation::Member)
    }

    fn verdict(&self, stanza: &Stanza) -> FilterVerdict {
        stanza
            .from()
            .and_then(|from| self.find_block_list(from))
            .map_or(FilterVerdict::Pass, |it| FilterVerdict::Reject(blocked_error(it)))
    }
}

impl room::RoomListener for RoomBlockLists {
    fn on_fact(room: &mut RoomView<'_, Self>, fact: room::RoomFact<'_>) {
        if let room::RoomFact::EventHandled = fact
            && let Some(revision) = room.hosts().block_lists().map(|rules| rules.revision)
            && revision != room.checked_revision
        {
            room.checked_revision = revision;
            for nick in room.occupants().nicks(|user| room.find_block_list(&user.to_jid()).is_some()) {
                room.kick(&nick, "The address is on a block list.");
            }
        }
    }

    fn filter_join(room: &mut RoomView<'_, Self>, request: &Stanza, _: &mut JoinTerms) -> FilterVerdict {
        room.verdict(request)
    }

    fn filter_message(room: &mut RoomView<'_, Self>, message: &mut Stanza) -> FilterVerdict {
        room.verdict(message)
    }
}
