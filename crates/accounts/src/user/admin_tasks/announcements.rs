//! Announcements: messages of the operator, from the account's domain. The write that stores one also stores its key,
//! so
//! the operator can retry an interrupted run.

use super::json_response;
use crate::user::User;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use crate::user::received::ReceivedStanza;
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, Effects, ForwardOutcome, Now, QueryResult, StoreQuery};
use stentor_entity_core::account_model::is_online;
use stentor_entity_core::admin_tasks::{Announcement, AnnouncementOutcome};
use stentor_entity_core::state::stored;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{MessageType, Stanza, ns};

/// The record of the last keys. It is not in `state`, so a login does not read it.
const RECEIVED_RECORD: (Collection, &str) = (Collection("announcements"), "taken");
/// Milliseconds for which a key is remembered.
const KEY_TTL: u64 = 24 * 3_600 * 1_000;
/// The maximum number of keys that are remembered.
const KEYS_MAX: usize = 100;

/// The keys of the last announcements, each with its time. The oldest comes first.
#[derive(Default, Serialize, Deserialize)]
struct ReceivedAnnouncements {
    v: u8,
    keys: Vec<(String, u64)>,
}

/// Receives a text from the account's domain. Some apps hide headlines, and none is stored. So it is a chat message.
fn receive_notice(user: &mut User, now: Now, key: &str, text: &str, effects: &mut Effects) -> ForwardOutcome {
    let mut message = Stanza::message(MessageType::Chat).with_from(user.jid.to_domain());
    message.set_id(Some(&format!("{key}-{}", now.unix)));
    message.set_to(Some(user.jid.to_jid()));
    message.push(&ElementBuilder::new("body", ns::CLIENT).text(text).build());
    user.run_filters(ReceivedStanza::new(now, &message, user.stores_messages()), effects)
}

/// Gives a new account the welcome message of its domain, if that has one.
pub(in crate::user) fn welcome(user: &mut User, now: Now, effects: &mut Effects) {
    let text = user.hosts.domains.rules(user.jid.domain()).map(|rules| rules.welcome.clone());
    if let Some(text) = text.filter(|text| !text.is_empty() && !stentor_xmpp::is_guest(&user.jid)) {
        receive_notice(user, now, "welcome", &text, effects);
    }
}

/// Delivers an announcement, unless the account has already received it, or its domain is closed.
pub(super) fn receive(user: &User, announcement: Announcement) -> HandlerResult {
    if user.is_closed || announcement.is_for_online && !is_online(&user.sessions()) {
        return json_response(&AnnouncementOutcome::Offline);
    }
    let next = move |user: &mut User,
                     request: &IqRequest<'_>,
                     query_result: Vec<QueryResult>,
                     effects: &mut Effects| {
        let now = request.now;
        let ReceivedAnnouncements { mut keys, .. } = match &query_result[..] {
            [QueryResult::Record(Some(record))] => stored::decode(&record.value).unwrap_or_default(),
            _ => ReceivedAnnouncements::default(),
        };
        keys.retain(|(_, at)| at.saturating_add(KEY_TTL) > user.hosts.expiry_time(now.unix));
        if keys.iter().any(|(key, _)| *key == announcement.key) {
            return json_response(&AnnouncementOutcome::Repeated);
        }
        if receive_notice(user, now, &announcement.key, &announcement.text, effects)
            != ForwardOutcome::Accepted
        {
            return json_response(&AnnouncementOutcome::Refused);
        }
        keys.drain(..(keys.len() + 1).saturating_sub(KEYS_MAX));
        keys.push((announcement.key, now.unix));
        effects.put(
            RECEIVED_RECORD.0,
            RECEIVED_RECORD.1,
            stored::encode(&ReceivedAnnouncements { v: 1, keys }),
        );
        json_response(&AnnouncementOutcome::Sent)
    };
    Ok(HandlerResponse::Query(
        vec![StoreQuery::Record { collection: RECEIVED_RECORD.0, key: RECEIVED_RECORD.1.into() }],
        Box::new(next),
    ))
}
