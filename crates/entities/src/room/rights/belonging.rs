//! An account of this server knows the rooms that store something about it, so that they forget it after its removal.

use super::{Affiliated, Affiliation};
use crate::protocol::{Internal, rooms::Belongs};
use crate::room::{Fact, Room};
use stentor_engine::{Effects, Key, Now};
use stentor_xmpp::{BareJid, Jid, Stanza};

impl Room {
    /// Sets somebody's affiliation.
    pub(crate) fn set_affiliation(
        &mut self,
        now: Now,
        person: &BareJid,
        to: Affiliated,
        effects: &mut Effects,
    ) {
        let (did_belong, before) = (self.knows(person), self.affiliations.accepted(person));
        self.affiliations.set(person, to, effects);
        self.tell_account(now, person, did_belong, effects);
        self.tell(now, Fact::Affiliated { person, before }, effects);
    }

    /// True if something is stored about this person.
    pub(crate) fn knows(&self, person: &BareJid) -> bool {
        self.affiliations.get(person).is_some() || self.hats.has(person) || self.voices.has(person)
    }

    /// Tells an account of this server whether something is stored about it, if that has changed. `did_belong` says
    /// whether something was stored before.
    pub(crate) fn tell_account(
        &mut self,
        now: Now,
        person: &BareJid,
        did_belong: bool,
        effects: &mut Effects,
    ) {
        let belongs = self.knows(person);
        let account = self.hosts.entity_of(&person.to_jid());
        if let Some(account @ Key::User(_)) = account.filter(|_| did_belong != belongs) {
            self.mail.post(now, account, Belongs { is: belongs }.to_message(&self.jid, person), effects);
        }
    }

    /// Forgets an account that was removed. Only an account of this server reports this, from its bare address.
    pub(crate) fn forget_person(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let is_account = |from: &&Jid| from.is_bare() && self.hosts.get(from.domain()).is_some();
        let Some(person) = stanza.from().filter(is_account).map(Jid::to_bare) else { return };
        self.take_hats(&person, effects);
        self.forget_voice(now, &person, effects);
        if self.affiliations.get(&person).is_some() {
            self.change_affiliation(now, &person, Affiliated::new(Affiliation::None), None, effects);
        }
    }
}
