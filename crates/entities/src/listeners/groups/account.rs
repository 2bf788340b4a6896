//! The account's side of [groups](crate::groups): it puts their members on its roster, and their rooms among its
//! bookmarks.

use crate::groups::{self, account_query, created_in};
use crate::protocol::accounts::{Addresses, ListGroups};
use crate::protocol::groups::{Membership, Removed, Update, Updated};
use crate::protocol::nodes::Bookmark;
use crate::protocol::{Internal, json};
use crate::stored;
use crate::user::collection::STATE;
use crate::user::{Account, Answer, Asked, Fact, Gate, Listener, Origin, Recover};
use crate::user::{Reply, Request, Sharing, Step, after, ask, in_turn, with};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Planted, Rows};
use stentor_xmpp::{Kind, Stanza};

/// The name of the record of [`Joined`], in the collection `state`.
const JOINED: &str = "groups";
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

type Member<'a> = Account<'a, Joined>;

impl Listener for Joined {
    const RECORDS: &[(&str, Recover<Self>)] =
        &[(JOINED, |joined, record| *joined = stored::read(record).unwrap_or_default())];

    #[inline]
    fn hear(account: &mut Member<'_>, fact: Fact<'_>) {
        if let Fact::Leaving { .. } = fact {
            let key = groups::key(account.jid());
            let reports =
                account.groups.iter().map(|(id, it)| Removed { id: id.clone(), created: it.created });
            let reports: Vec<_> =
                reports.map(|it| (key.clone(), it.to_message(account.jid(), key.jid()))).collect();
            account.post(reports);
        }
    }

    /// A user who blocks the server's domain is still in its groups.
    #[inline]
    fn judge(account: &mut Member<'_>, gate: Gate, stanza: &Stanza) -> Step {
        if gate != Gate::First || stanza.kind() != Kind::Iq || !Update::is_in(stanza) {
            return Step::Continue;
        }
        if account.standing().exists {
            account.serve(Origin::Server, Asked::Operator, stanza);
        } else if let Some(update) = Update::within(stanza) {
            account.confirm(update, None);
        }
        Step::TAKEN
    }

    fn groups(&self) -> Vec<&str> {
        self.groups.keys().map(String::as_str).collect()
    }

    /// An update takes its turn, since it changes bookmarks.
    fn answer(account: &mut Member<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        if asked == Asked::Operator && request.decode::<ListGroups>().is_ok() {
            let address = |id| format!("{id}@{}", account.jid().domain());
            return Some(with(&Addresses { addresses: account.groups.keys().map(address).collect() }));
        }
        let update = (asked == Asked::Operator).then(|| request.decode().ok())??;
        Some(in_turn(|_: &mut Member<'_>, _| {
            ask(account_query(), |account, request, rows| check(account, request, update, &rows))
        }))
    }
}

fn check(account: &mut Member<'_>, request: &Request<'_>, update: Update, rows: &[Rows]) -> Answer {
    if update.version < account.version {
        return Ok(Reply::Itself);
    }
    let (before, next) = (account.groups.get(&update.id).cloned(), update.membership.as_ref());
    let is_full = next.is_some() && before.is_none() && account.groups.len() >= GROUPS_MAX;
    if is_full {
        let text =
            format!("An account can be in {GROUPS_MAX} groups, so {} has left {}.", account.jid(), update.id);
        account.out.limit_reached(text);
    }
    if is_full || next.is_some_and(|next| Some(next.created) != created_in(rows)) {
        account.confirm(update, None);
        return Ok(Reply::Itself);
    }
    // The bookmarks come first. If the user is lost before the rest is stored, the update is repeated.
    let room = |membership: Option<&Membership>| membership.and_then(|it| it.room.clone());
    let left = room(before.as_ref()).filter(|left| Some(left) != room(next).as_ref());
    let removal = account.bookmark(request, left.map(|room| Bookmark { room, name: None, old_name: None }));
    after(account, request, removal, move |account, request, _| {
        let addition = account.bookmark(request, addition(before.as_ref(), &update));
        after(account, request, addition, |account, _, refusal| {
            if let Some(text) = refusal.map(|error| error.text.unwrap_or_default()) {
                account.tell_of_limit(&format!("The room of your group could not be bookmarked. {text}"));
            }
            account.apply(update);
            Ok(Reply::Itself)
        })
    })
}

/// Adds or renames the bookmark of the group's room, if that is due. One that the user has removed does not come back.
fn addition(before: Option<&Membership>, update: &Update) -> Option<Bookmark> {
    let Some(Membership { name, room: Some(room), .. }) = &update.membership else { return None };
    let old_name =
        before.filter(|before| before.room.as_ref() == Some(room)).map(|before| before.name.clone());
    let is_due = old_name.as_ref() != Some(name) && (before.is_some() || !update.is_imported);
    is_due.then(|| Bookmark { room: room.clone(), name: Some(name.clone()), old_name })
}

impl Member<'_> {
    /// Passes a change to whoever has the bookmarks, as a part of this request.
    fn bookmark(&mut self, request: &Request<'_>, change: Option<Bookmark>) -> Answer {
        change.map_or(Ok(Reply::Done), |it| {
            self.pass(Asked::Operator, &Request { payload: it.to_element(), ..*request })
        })
    }

    fn confirm(&mut self, Update { id, version, .. }: Update, missing: Option<usize>) {
        let (local, key) = (self.jid().local().unwrap_or_default().to_owned(), groups::key(self.jid()));
        let answer = Updated { id, version, local, missing }.to_order(key.jid());
        self.out.relay(key, answer);
    }

    fn apply(&mut self, update: Update) {
        let label = update.membership.as_ref().map_or("", |membership| &membership.name);
        let keeps =
            update.membership.is_none() && self.hosts().planted.is_on(Planted::KEEP_CONTACTS_OF_A_GROUP);
        let sharing = Sharing { id: &update.id, label, contacts: &update.contacts };
        let missing = if keeps { 0 } else { self.share_contacts(sharing) };
        (self.v, self.version) = (1, update.version);
        match &update.membership {
            Some(membership) => self.groups.insert(update.id.clone(), membership.clone()),
            None => self.groups.remove(&update.id),
        };
        let record = json(&**self);
        self.out.put(STATE, JOINED, record);
        if missing > 0 {
            let (jid, most) = (self.jid(), self.hosts().limits.roster_items_max);
            let text = format!(
                "The roster of {jid} can have {most} contacts, so it lacks {missing} of the group {label}."
            );
            self.tell_of_limit(&text);
        }
        self.confirm(update, Some(missing));
    }
}
