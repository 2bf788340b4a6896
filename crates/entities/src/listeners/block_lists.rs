//! Refuses the people on [block lists](crate::Rules::lists). Accounts spare their contacts, and rooms everybody with an
//! affiliation. The job that fetches the lists is in the crate `jobs`.

use crate::room::{self, Admission, Affiliation, InRoom};
use crate::state::Verdict;
use crate::user::{self, Account, Gate, Step, named_author};
use stentor_engine::Outcome;
use stentor_xmpp::{Condition, Jid, Kind, MessageType, PresenceType, Stanza, StanzaError, ns};

fn refusal(list: &str) -> StanzaError {
    StanzaError::new(Condition::Forbidden).with_text(format!("Your address is on the block list {list}."))
}

/// The part of accounts. A host gets the notifications of the lists' sources.
#[derive(Default)]
pub(crate) struct OfAccount;

impl user::Listener for OfAccount {
    #[inline]
    fn judge(account: &mut Account<'_, Self>, gate: Gate, stanza: &Stanza) -> Step {
        if gate == Gate::Guarded
            && account.jid().local().is_none()
            && stanza.has_child("event", ns::PUBSUB_EVENT)
        {
            account.out.call(stanza.clone());
            return Step::TAKEN;
        }
        if gate != Gate::Last || account.hosts().block_lists().is_none() {
            return Step::Continue;
        }
        let begins_something = match stanza.kind() {
            Kind::Message => !matches!(stanza.message_type(), MessageType::Error | MessageType::Groupchat),
            Kind::Presence => stanza.presence_type() == PresenceType::Subscribe,
            Kind::Iq => false,
        };
        let list_of = |who: &Jid| {
            let is_spared = who.bare() == account.jid().as_str()
                || account.roster().get(&who.to_bare()).is_some_and(|it| it.is_visible());
            account.hosts().list_with(who).filter(|_| !is_spared)
        };
        let senders = || stanza.from().cloned().into_iter().chain(named_author(stanza));
        let list = begins_something.then(|| senders().find_map(|who| list_of(&who))).flatten();
        list.map_or(Step::Continue, |list| Step::Done(Outcome::Refused(refusal(list))))
    }
}

/// The part of rooms.
#[derive(Default)]
pub(crate) struct OfRoom {
    /// The revision of the lists by which the occupants were last checked.
    checked: u64,
}

impl InRoom<'_, OfRoom> {
    fn list_with(&self, who: &Jid) -> Option<&str> {
        self.hosts().list_with(who).filter(|_| self.affiliation_of(who) < Affiliation::Member)
    }

    fn verdict(&self, stanza: &Stanza) -> Verdict {
        stanza
            .from()
            .and_then(|from| self.list_with(from))
            .map_or(Verdict::Pass, |it| Verdict::Refuse(refusal(it)))
    }
}

impl room::Listener for OfRoom {
    fn hear(room: &mut InRoom<'_, Self>, fact: room::Fact<'_>) {
        if let room::Fact::EventEnds = fact
            && let Some(revision) = room.hosts().block_lists().map(|rules| rules.revision)
            && revision != room.checked
        {
            room.checked = revision;
            for nick in room.occupants().nicks(|person| room.list_with(&person.to_jid()).is_some()) {
                room.kick(&nick, "The address is on a block list.");
            }
        }
    }

    fn admit(room: &mut InRoom<'_, Self>, request: &Stanza, _: &mut Admission) -> Verdict {
        room.verdict(request)
    }

    fn vet(room: &mut InRoom<'_, Self>, message: &mut Stanza) -> Verdict {
        room.verdict(message)
    }
}
