//! Announcements: messages of the operator, from the account's domain. The write that stores one also stores its key, so
//! the operator can repeat a run that broke off.

use super::with;
use crate::chores::{Announced, Announcement};
use crate::stored;
use crate::user::User;
use crate::user::iq::{Answer, Reply, Request};
use crate::user::received::Received;
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, Effects, Now, Outcome, Query, Rows};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{MessageType, Stanza, ns};

/// The record of the last keys. It is not in `state`, so a login does not read it.
const TAKEN: (Collection, &str) = (Collection("announcements"), "taken");
/// Milliseconds for which a key is remembered.
const REMEMBERED_FOR: u64 = 24 * 3_600 * 1_000;
/// Keys that are remembered.
const KEYS_MAX: usize = 100;

/// The keys of the last announcements, each with its time. The oldest comes first.
#[derive(Default, Serialize, Deserialize)]
struct Taken {
    v: u8,
    keys: Vec<(String, u64)>,
}

/// Receives a text from the account's domain. Some apps hide headlines, and none is stored. So it is a chat message.
fn receive_notice(user: &mut User, now: Now, key: &str, text: &str, effects: &mut Effects) -> Outcome {
    let mut message = Stanza::message(MessageType::Chat).with_from(user.jid.to_domain());
    message.set_id(Some(&format!("{key}-{}", now.unix)));
    message.set_to(Some(user.jid.to_jid()));
    message.push(&ElementBuilder::new("body", ns::CLIENT).text(text).build());
    user.outcome_of(Received { now, stanza: &message, is_kept: user.keeps() }, effects)
}

/// Gives a new account the welcome message of its domain, if that has one.
pub(in crate::user) fn welcome(user: &mut User, now: Now, effects: &mut Effects) {
    let text = user.hosts.domains.rules(user.jid.domain()).map(|rules| rules.welcome.clone());
    if let Some(text) = text.filter(|text| !text.is_empty() && !stentor_xmpp::is_guest(&user.jid)) {
        receive_notice(user, now, "welcome", &text, effects);
    }
}

/// Takes an announcement, unless the account has it.
pub(super) fn take(user: &User, announcement: Announcement) -> Answer {
    if announcement.is_for_online && user.resources.is_empty() {
        return with(&Announced::Offline);
    }
    let next = move |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
        let now = request.now;
        let Taken { mut keys, .. } = match &rows[..] {
            [Rows::Record(Some(record))] => stored::read(&record.value).unwrap_or_default(),
            _ => Taken::default(),
        };
        keys.retain(|(_, at)| at.saturating_add(REMEMBERED_FOR) > now.unix);
        if keys.iter().any(|(key, _)| *key == announcement.key) {
            return with(&Announced::Repeated);
        }
        if receive_notice(user, now, &announcement.key, &announcement.text, effects) != Outcome::Accepted {
            return with(&Announced::Refused);
        }
        keys.drain(..(keys.len() + 1).saturating_sub(KEYS_MAX));
        keys.push((announcement.key, now.unix));
        effects.put(TAKEN.0, TAKEN.1, stored::write(&Taken { v: 1, keys }));
        with(&Announced::Sent)
    };
    Ok(Reply::Ask(vec![Query::Record { collection: TAKEN.0, key: TAKEN.1.into() }], Box::new(next)))
}
