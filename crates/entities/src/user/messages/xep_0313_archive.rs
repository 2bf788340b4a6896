//! XEP-0313 Message Archive Management, version 1.1.3: the account's log, as its clients can read it. This module
//! decides what is archived. [`crate::archive`] answers the queries, as for any archive. Messages of rooms are in the
//! rooms' archives (6.1.1 leaves that to the server).
//!
//! Section 8 recommends the error `forbidden` for the archive of somebody else. Here the error is
//! `service-unavailable`, as for an address without an account (RFC 6121 8.5.1). So nobody learns who has an account.

use super::xep_0359_stanza_ids::strip_own;
use super::xep_0441_preferences::preferences;
use crate::archive::{self, Archived, IDS, Ids, Question, Step};
use crate::mail::entry::{Entry, contact};
use crate::user::collection::STATE;
use crate::user::feature::{Asked, Feature, Handling, Passing};
use crate::user::iq::Next;
use crate::user::iq::{Answer, Origin, Reply, Request, in_turn};
use crate::user::sessions::Source;
use crate::user::timer::Timer;
use crate::user::{Due, User};
use crate::{Archive, Profile};
use stentor_engine::{Ask, Effects, LogId, LogRow, Now, Rows};
use stentor_xmpp::{Condition, Jid, Stanza, ns};

/// Some clients look for the features at the account, some at the server.
pub(crate) const FEATURE: Feature = Feature {
    server_features: archive::FEATURES,
    account_features: archive::FEATURES,
    requests: &[(Asked::OwnAccount, ns::ARCHIVE, answer)],
    messages: Some(|user, passing, stanza| Handling {
        is_archived: user.is_archived(passing, stanza),
        ..Handling::default()
    }),
    is_on: Profile::has_archive,
    records: &[(IDS, |user, record| user.ids = Ids::recover(record))],
    on_timer: |user, _, timer, effects| {
        if timer == Timer::Retention {
            user.expiry.go_on((&mut user.questions, Due::Expired), effects);
        }
    },
    on_removed: |user, _, effects| {
        user.ids = Ids::default();
        user.expiry.cancel(effects);
    },
    ..Feature::named("XEP-0313", "Message Archive Management", "1.1.3")
};

fn answer(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    if request.payload.name() == "prefs" {
        return preferences(user, request, effects);
    }
    let begin = |user: &mut User, request: &Request<'_>, effects: &mut Effects| {
        let step = Question::ask(request.kind, &request.payload, user)?;
        Ok(go_on(user, request, step, effects))
    };
    // An account runs one search at a time.
    if archive::has_words(&request.payload) { in_turn(begin) } else { begin(user, request, effects) }
}

fn go_on(user: &mut User, request: &Request<'_>, step: Step, effects: &mut Effects) -> Reply {
    match step {
        Step::Ask(question, queries) => {
            let next: Next = Box::new(move |user, request, rows, effects| {
                let step = question.goes_on(user, rows)?;
                Ok(go_on(user, request, step, effects))
            });
            Reply::Ask(queries, next)
        }
        Step::Answer(found, payload) => {
            let (account, is_search) = (user.jid.to_jid(), archive::has_words(&request.payload));
            for found in found {
                let Origin::Client(index) = request.origin else { break };
                let source = if is_search { Source::Passing } else { user.page_source(index, found.id) };
                let Some(resource) = user.resources.get_mut(index) else { break };
                let result = found.carried(&account, &resource.jid);
                resource.deliver(result, source, effects);
            }
            Reply::With(payload)
        }
    }
}

impl Archived for User {
    fn ids(&self) -> &Ids {
        &self.ids
    }

    fn has_aliases(&self) -> bool {
        self.imported.is_some()
    }

    fn lead(&self) -> u64 {
        self.mail.lead()
    }

    fn message(&self, row: &LogRow, with: Option<&Jid>) -> Option<Stanza> {
        let entry = Entry::parse(&row.value).ok().filter(|entry| entry.is_archived)?;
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

    fn contact(&self, with: &Jid) -> Result<Option<Box<str>>, Condition> {
        // 4.1.1: one of the account's clients has exchanged messages with any contact.
        let is_own_client = !with.is_bare() && with.to_bare() == self.jid;
        Ok((!is_own_client).then(|| contact(with)))
    }
}

impl User {
    /// A client gets a log entry in a page of the archive. If no client has acknowledged the entry yet, it is not
    /// delivered to this one again. It waits again if the client does not acknowledge the page. Without stream
    /// management, the next stanza of the client shows that it has read the page.
    fn page_source(&mut self, index: usize, id: LogId) -> Source {
        let waiting = self.inbox.waiting.get(&id).filter(|waiting| !waiting.is_taken);
        let Some((waiting, resource)) = waiting.zip(self.resources.get(index)) else {
            return Source::Passing;
        };
        let is_for_other = waiting.named.as_deref().is_some_and(|name| {
            let exists = || self.resources.iter().any(|other| other.name() == name);
            name != resource.name() && (waiting.is_of_device || (!waiting.is_shared && exists()))
        });
        if is_for_other {
            return Source::Passing;
        }
        self.held(id);
        let Some(resource) = self.resources.get_mut(index) else { return Source::Passing };
        resource.end_offer(id);
        if resource.management.is_some() {
            return Source::Page(id);
        }
        resource.unread.push(id);
        Source::Passing
    }

    /// True if the account has an archive.
    pub(crate) fn has_archive(&self) -> bool {
        self.host.as_deref().is_some_and(Profile::has_archive)
    }

    /// 6.1.1: whether a message is archived. This holds for messages with content, and for errors to the account's
    /// own messages. A message that must not be stored permanently still waits for its recipient (XEP-0334 3.2).
    fn is_archived(&self, passing: Passing, stanza: &Stanza) -> bool {
        let is_kept = crate::stanza::xep_0334_hints::is_kept(stanza) || stanza.is_error();
        let other = if passing == Passing::Sent { stanza.to() } else { stanza.from() };
        is_kept
            && !stanza.has_child("no-permanent-store", ns::HINTS)
            && other.is_some_and(|other| self.wants_archived(other) && !self.is_blocked(other))
    }

    /// Begins to remove old entries, and answers when that is done.
    pub(crate) fn expire(&mut self, now: Now, ask: Ask, effects: &mut Effects) {
        let archive =
            self.host.as_ref().filter(|host| host.has_archive()).map_or(Archive::Off, |h| h.archive);
        match archive.oldest_kept(now).filter(|_| self.account.is_some()) {
            Some(oldest) => {
                self.mail.begin_check(oldest);
                self.expiry.begin(oldest, Some(ask), (&mut self.questions, Due::Expired), effects);
            }
            None => effects.reply(ask, stentor_engine::Reply::Done),
        }
    }

    /// Removes old entries, except those that are not delivered yet.
    pub(crate) fn remove_expired(&mut self, rows: &[Rows], effects: &mut Effects) {
        let mut expiry = std::mem::take(&mut self.expiry);
        expiry.remove(rows, |id| self.is_under_way(id), &self.mail, Timer::Retention.token(), effects);
        self.expiry = expiry;
    }

    /// Removes entries by order of an operator.
    pub(crate) fn remove_archived(&self, ids: &[LogId], effects: &mut Effects) {
        ids.iter().filter(|id| !self.is_under_way(**id)).for_each(|id| effects.remove(*id));
    }

    fn is_under_way(&self, id: LogId) -> bool {
        self.inbox.waiting.contains_key(&id)
            || self.settled.iter().any(|settled| settled.id == id)
            || self.mail.has_open(id)
    }

    /// Creates the key of the names that clients use for log entries, if the account has none yet.
    pub(crate) fn make_ids(&mut self, unix: u64, effects: &mut Effects) {
        if let Some(record) = self.ids.make(&self.hosts.seed, &self.jid, unix) {
            effects.put(STATE, IDS, record);
        }
    }
}
