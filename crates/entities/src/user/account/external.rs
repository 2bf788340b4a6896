//! Accounts whose logins a provider checks, such as a directory. A record marks them. It is read when it is needed, so it
//! takes no memory.
//!
//! The keys of an earlier password stay, and nothing uses them while the domain has a provider. A provider never lifts
//! what an operator has disabled.

use super::disabled::{self, Disabler};
use super::xep_0484_clients::with_all;
use crate::stored;
use crate::user::User;
use crate::user::collection::STATE;
use crate::user::iq::{Answer, Reply, Request};
use serde::{Deserialize, Serialize};
use stentor_auth::Credential;
use stentor_engine::{self as engine, Effects, FormatLevel, Now, Query, Rows};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, Stanza, StanzaError, StreamCondition, StreamError, is_guest, ns};

/// The key of the record, in the collection `state`.
pub const EXTERNAL: &str = "external";

/// What is known of the person behind such an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct External {
    v: u8,
    /// The provider's id for the person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// When the person last showed a signed token, in milliseconds since 1970 UTC. Zero: never.
    #[serde(default)]
    pub confirmed: u64,
}

impl External {
    /// Reads the record.
    pub fn parse(value: &[u8]) -> Option<Self> {
        stored::read(value)
    }

    /// This record, with the `id` and `confirm` of a request.
    fn updated(mut self, request: &Element, now: Now) -> Self {
        self.id = request.attribute("id").map(str::to_owned).or(self.id);
        self.confirmed = request.attribute("confirm").map_or(self.confirmed, |_| now.unix);
        Self { v: 1, ..self }
    }

    pub(super) fn put(self, effects: &mut Effects) {
        effects.put(STATE, EXTERNAL, serde_json::to_vec(&Self { v: 1, ..self }).unwrap_or_default());
    }
}

/// True for `<create id confirm operator/>`, the only request that needs no account.
pub(super) fn is_creation(request: &Stanza) -> bool {
    request.has_child("create", ns::STENTOR_LOGINS)
}

/// Creates an account without a password.
pub(super) fn create(user: &mut User, now: Now, request: &Stanza, effects: &mut Effects) -> engine::Reply {
    let Some(request) = request.payload() else { return engine::Reply::Failed };
    // A new account would discard what an import has brought so far. Only an operator may decide that.
    let is_imported = user.imported.as_ref().is_some_and(|imported| !imported.is_finished);
    if user.hosts.level < FormatLevel::V2 || is_imported && request.attribute("operator").is_none() {
        return engine::Reply::Failed;
    }
    if is_guest(&user.jid) {
        return engine::Reply::Exists;
    }
    let reply = user.create(now, Credential::default().to_json().into(), effects);
    if reply == engine::Reply::Done {
        External::default().updated(&request, now).put(effects);
    }
    reply
}

/// Answers `<admit id confirm relink/>`, `<suspend reason/>` and `<lapse before/>`. They read records first, so they are
/// handled in turn.
pub(super) fn answer(user: &mut User, request: &Request<'_>, _: &mut Effects) -> Answer {
    if user.account.is_none() || user.hosts.level < FormatLevel::V2 {
        return Err(Condition::ItemNotFound.into());
    }
    Ok(Reply::InTurn(match request.payload.name() {
        "admit" => |_, _, _| with_record(admit),
        "suspend" => |_, _, _| with_all(suspend),
        "lapse" => |_, _, _| with_record(lapse),
        _ => return Err(Condition::BadRequest.into()),
    }))
}

fn with_record(next: fn(&mut User, &Request<'_>, Option<External>, &mut Effects) -> Answer) -> Answer {
    let next = move |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
        let [Rows::Record(record)] = rows.as_slice() else {
            return Err(Condition::InternalServerError.into());
        };
        next(user, request, record.as_ref().and_then(|record| External::parse(&record.value)), effects)
    };
    Ok(Reply::Ask(vec![Query::Record { collection: STATE, key: EXTERNAL.into() }], Box::new(next)))
}

fn outcome(name: &str) -> Answer {
    Ok(Reply::With(ElementBuilder::new(name, ns::STENTOR_LOGINS).build()))
}

/// The provider knows the person. The answer is `<admitted/>`, `<disabled/>` or `<other-person/>`.
fn admit(user: &mut User, request: &Request<'_>, known: Option<External>, effects: &mut Effects) -> Answer {
    let ids = known.as_ref().and_then(|known| known.id.as_deref()).zip(request.payload.attribute("id"));
    if ids.is_some_and(|(stored, given)| stored != given) && request.payload.attribute("relink").is_none() {
        return with_all(|user, request, records, effects| {
            if user.disabled.as_ref().is_none_or(|disabled| disabled.by == Some(Disabler::Provider)) {
                let reason = Some("the login provider has given its name to another person");
                disabled::disable_by(
                    user,
                    request.now,
                    Some(Disabler::OtherPerson),
                    reason,
                    &records,
                    effects,
                );
            }
            outcome("other-person")
        });
    }
    let updated = known.clone().unwrap_or_default().updated(&request.payload, request.now);
    if known.as_ref() != Some(&updated) {
        updated.put(effects);
    }
    if user.disabled.as_ref().is_some_and(|disabled| disabled.by.is_none()) {
        return outcome("disabled");
    }
    disabled::lift(user, request.now, effects);
    outcome("admitted")
}

/// The provider has disabled the person.
fn suspend(
    user: &mut User,
    request: &Request<'_>,
    records: Vec<engine::Record>,
    effects: &mut Effects,
) -> Answer {
    if user.disabled.is_none() {
        let reason = request.payload.attribute("reason");
        disabled::disable_by(user, request.now, Some(Disabler::Provider), reason, &records, effects);
    }
    Ok(Reply::Done)
}

/// Ends the sessions, unless the person has shown a token since `before`. The account stays enabled.
fn lapse(user: &mut User, request: &Request<'_>, known: Option<External>, effects: &mut Effects) -> Answer {
    let before = request.payload.attribute("before").and_then(|it| it.parse().ok());
    if known.unwrap_or_default().confirmed < before.ok_or(Condition::BadRequest)? {
        // RFC 6120 4.9.3.16
        let error = StreamError::new(StreamCondition::Reset).with_text("log in again with a new token");
        user.end_all(request.now, None, &error, effects);
    }
    Ok(Reply::Done)
}

impl User {
    /// Refuses to change a password or to give up an account, if that is up to a provider.
    pub(super) fn expect_no_provider(&self) -> Result<(), StanzaError> {
        if !self.host.as_ref().is_some_and(|host| host.has_provider) {
            return Ok(());
        }
        let text = "Another service has the accounts and passwords of this domain. Change yours there.";
        Err(StanzaError::from(Condition::NotAllowed).with_text(text))
    }
}
