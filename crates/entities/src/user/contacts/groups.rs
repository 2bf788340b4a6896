//! The account's side of [groups](crate::groups): it puts their members on its roster, and their rooms among its
//! bookmarks.

use super::presence_resync::THERE;
use super::rfc_6121_presence::bare_presence;
use super::roster::Share;
use crate::groups::{self, account_query, created_in};
use crate::protocol::{
    Internal,
    groups::{Membership, Removed, Update, Updated},
};
use crate::seldom::Empty;
use crate::user::User;
use crate::user::collection::STATE;
use crate::user::feature::Asked;
use crate::user::iq::{Afterwards, Answer, Origin, Reply, Request, in_turn};
use crate::user::pep::{add_bookmark, remove_bookmark};
use crate::user::received::{Received, Step};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Now, Rows};
use stentor_xmpp::{BareJid, Condition, Jid, PresenceType};

/// The name of the record of [`Joined`], in the collection `state`.
pub(super) const JOINED: &str = "groups";
/// The id of the probe by which an account says that a group has put the recipient on its roster.
pub(super) const GROUPED: &str = "grouped";
/// Groups of one account. A further one does not take it as a member.
const GROUPS_MAX: usize = 1_000;

/// The groups of an account.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Joined {
    v: u8,
    /// The version of the last update.
    version: u64,
    groups: BTreeMap<String, Membership>,
}

impl Empty for Joined {
    const EMPTY: &'static Self = &Self { v: 0, version: 0, groups: BTreeMap::new() };
}

/// Handles an update. It takes its turn, since it changes bookmarks.
pub(super) fn answer(_: &mut User, _: &Request<'_>, _: &mut Effects) -> Answer {
    in_turn(|_, _, _| Ok(Reply::Ask(account_query(), Box::new(check))))
}

fn check(user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects) -> Answer {
    let update = Update::within(request.stanza).ok_or(Condition::BadRequest)?;
    if update.version < user.joined.version {
        return Ok(Reply::Itself);
    }
    let (before, next) = (user.joined.groups.get(&update.id).cloned(), update.membership.as_ref());
    let is_full = next.is_some() && before.is_none() && user.joined.groups.len() >= GROUPS_MAX;
    if is_full {
        effects.limit_reached(format!(
            "An account can be in {GROUPS_MAX} groups, so {} has left {}.",
            user.jid, update.id
        ));
    }
    if is_full || next.is_some_and(|next| Some(next.created) != created_in(&rows)) {
        user.confirm_update(update, None, effects);
        return Ok(Reply::Itself);
    }
    // The bookmarks come first. If the user is lost before the rest is stored, the update is repeated.
    let room = |membership: Option<&Membership>| membership.and_then(|it| it.room.clone());
    let left = room(before.as_ref()).filter(|left| Some(left) != room(next).as_ref());
    let removal = left.map_or(Ok(Reply::Done), |room| remove_bookmark(&room));
    let addition = bookmark(before.as_ref(), &update);
    let store: Afterwards = Box::new(move |user, _, refusal, effects| {
        if let Some(text) = refusal.map(|error| error.text.unwrap_or_default()) {
            user.tell_of_limit(&format!("The room of your group could not be bookmarked. {text}"), effects);
        }
        user.apply_update(update, effects);
        Ok(Reply::Itself)
    });
    let add: Afterwards =
        Box::new(move |user, request, _, effects| user.after(request, addition, store, effects));
    user.after(request, removal, add, effects)
}

/// Adds or renames the bookmark of the group's room, if that is due. One that the user has removed does not come back.
fn bookmark(before: Option<&Membership>, update: &Update) -> Answer {
    let Some(Membership { name, room: Some(room), .. }) = &update.membership else { return Ok(Reply::Done) };
    match before {
        None if update.is_imported => Ok(Reply::Done),
        Some(before) if before.room.as_ref() == Some(room) => match before.name == *name {
            true => Ok(Reply::Done),
            false => add_bookmark(room, name, Some(&before.name)),
        },
        _ => add_bookmark(room, name, None),
    }
}

impl User {
    /// Takes an update of a group.
    pub(crate) fn take_group_update(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza, .. } = received;
        if !Update::is_in(stanza) {
            return Step::Continue;
        }
        if self.account.is_some() {
            self.ask(now, Origin::Server, Asked::Operator, stanza, effects);
        } else if let Some(update) = Update::within(stanza) {
            self.confirm_update(update, None, effects);
        }
        Step::TAKEN
    }

    fn confirm_update(&self, update: Update, missing: Option<usize>, effects: &mut Effects) {
        let (Update { id, version, .. }, local) = (update, self.jid.local().unwrap_or_default().to_owned());
        Updated { id, version, local, missing }.send(groups::key(&self.jid), effects);
    }

    fn apply_update(&mut self, update: Update, effects: &mut Effects) {
        let missing = self.share_contacts(&update, effects);
        (self.joined.v, self.joined.version) = (1, update.version);
        match &update.membership {
            Some(membership) => self.joined.groups.insert(update.id.clone(), membership.clone()),
            None => self.joined.groups.remove(&update.id),
        };
        effects.put(STATE, JOINED, serde_json::to_vec(&*self.joined).unwrap_or_default());
        if let Some(Membership { name, .. }) = update.membership.as_ref().filter(|_| missing > 0) {
            let (jid, most) = (&self.jid, self.hosts.limits.roster_items_max);
            let text = format!(
                "The roster of {jid} can have {most} contacts, so it lacks {missing} of the group {name}."
            );
            self.tell_of_limit(&text, effects);
        }
        self.confirm_update(update, Some(missing), effects);
    }

    /// Makes the roster have exactly these contacts of the group. Returns the number of those for which it has no room.
    fn share_contacts(&mut self, update: &Update, effects: &mut Effects) -> usize {
        let (id, version) = (update.id.as_str(), self.roster.version);
        let label = update.membership.as_ref().map_or("", |membership| &membership.name);
        let mut wanted: BTreeMap<&str, Option<&str>> =
            update.contacts.iter().map(|(local, name)| (local.as_str(), name.as_deref())).collect();
        let share =
            |name: Option<&str>| Share { id: id.into(), label: label.into(), name: name.map(Into::into) };
        let mut changes = Vec::new();
        for item in self.roster.iter() {
            let Some(given) = item.shares().iter().find(|share| *share.id == *id) else { continue };
            match item.jid.local().and_then(|local| wanted.remove(local)) {
                Some(name) if (&*given.label, given.name.as_deref()) == (label, name) => {}
                name => changes.push((item.jid.clone(), name.map(share))),
            }
        }
        for (contact, share) in changes {
            self.share_contact(&contact, id, share, effects);
        }
        let (mut room, mut missing) =
            (self.hosts.limits.roster_items_max.saturating_sub(self.roster.visible()), 0);
        for (local, name) in wanted {
            let Ok(contact) = BareJid::new(Some(local), self.jid.domain()) else { continue };
            let needed = usize::from(self.roster.get(&contact).is_none_or(|item| !item.is_visible()));
            if needed > room {
                missing += 1;
                continue;
            }
            room -= needed;
            self.share_contact(&contact, id, Some(share(name)), effects);
        }
        if self.roster.version != version {
            self.put_roster_version(effects);
        }
        missing
    }

    /// Sets what one group gives to the item of a contact, and lets presence follow.
    fn share_contact(&mut self, contact: &BareJid, id: &str, share: Option<Share>, effects: &mut Effects) {
        let (own, before) = (self.roster.own(contact), self.roster.shares(contact));
        let mut shares: Vec<Share> =
            before.iter().filter(|other| *other.id != *id).cloned().chain(share).collect();
        shares.sort_by(|one, other| one.id.cmp(&other.id));
        let (state, was_shared, is_shared) = (own.subscription.state, !before.is_empty(), !shares.is_empty());
        self.replace_item(own.with_shares(shares), effects);
        if was_shared && !is_shared && !state.is_from() {
            self.show_to(contact, false, effects);
        }
        if is_shared && !was_shared && !(state.is_from() && state.is_to()) {
            self.sees_contact(contact, effects);
            if self.is_available() || self.pep.has_nodes() {
                self.probe(contact, GROUPED, effects);
            }
        }
    }

    fn is_available(&self) -> bool {
        self.resources.iter().any(|resource| resource.presence.is_some())
    }

    fn probe(&self, contact: &BareJid, id: &str, effects: &mut Effects) {
        let mut probe = bare_presence(PresenceType::Probe, self.jid.to_jid());
        probe.set_id(Some(id));
        self.send_copy(&probe, contact.to_jid(), effects);
    }

    /// Handles a probe with the id [`GROUPED`]. Two members get their updates one after the other. The probe of the first
    /// is ignored, and that of the second starts the exchange. So no client gets presence before the roster push.
    pub(super) fn greet_member(&mut self, from: &Jid, effects: &mut Effects) {
        let contact = from.to_bare();
        if self.is_available() && !self.roster.shares(&contact).is_empty() {
            self.show_to(&contact, true, effects);
            self.probe(&contact, THERE, effects);
            self.sees_contact(&contact, effects);
        }
    }

    /// Tells the groups that the account was removed.
    pub(super) fn leave_groups(&mut self, now: Now, effects: &mut Effects) {
        let (joined, key) = (std::mem::take(&mut self.joined), groups::key(&self.jid));
        let report = |(id, membership): (&String, &Membership)| {
            let report = Removed { id: id.clone(), created: membership.created };
            (key.clone(), report.to_message(&self.jid, key.jid()))
        };
        let reports = joined.groups.iter().map(report).collect();
        self.mail.post_all(now, reports, effects);
    }
}
