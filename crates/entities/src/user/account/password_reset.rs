//! The link with which a person chooses a new password. An operator creates it, and its web page uses it. An account has
//! at most one link, so a new one ends the last.
//!
//! The record has a hash of the token and of the account's credentials. So a backup does not reveal the token, and any
//! change of the password ends the link.

use super::CREDENTIALS;
use crate::protocol::accounts::{AboutReset, CheckReset, MakeReset, UseReset};
use crate::protocol::json;
use crate::stored;
use crate::user::User;
use crate::user::collection::{ACCOUNT, STATE};
use crate::user::iq::{Answer, Reply, Request, in_turn};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use stentor_engine::{Effects, Query, Rows};
use stentor_xmpp::{Condition, StanzaError};

/// The key of the record, in the collection `state`.
const RESET: &str = "reset";

#[derive(Serialize, Deserialize)]
struct Link {
    v: u8,
    hash: String,
    /// When it ends, milliseconds since 1970 UTC.
    ends: u64,
}

/// Answers a request about the link. Each reads the records first, so they are handled in turn.
pub(super) fn answer(user: &mut User, _: &Request<'_>, _: &mut Effects) -> Answer {
    // A link from the time before the provider has ended.
    user.expect_no_provider().map_err(|_| Condition::ItemNotFound)?;
    in_turn(|_, _, _| {
        let credentials = Query::Record { collection: ACCOUNT, key: CREDENTIALS.into() };
        let link = Query::Record { collection: STATE, key: RESET.into() };
        Ok(Reply::Ask(vec![credentials, link], Box::new(decide)))
    })
}

fn decide(user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects) -> Answer {
    let [Rows::Record(Some(credentials)), Rows::Record(link)] = rows.as_slice() else {
        return Err(Condition::ItemNotFound.into());
    };
    let asked = request.decode()?;
    let (AboutReset::MakeReset(MakeReset { token, .. })
    | AboutReset::CheckReset(CheckReset { token })
    | AboutReset::UseReset(UseReset { token, .. })) = &asked;
    let hash = Sha256::new().chain_update(token).chain_update([0]).chain_update(&credentials.value);
    let hash = URL_SAFE_NO_PAD.encode(hash.finalize());
    let link: Option<Link> = link.as_ref().and_then(|link| stored::read(&link.value));
    let is_valid = link.is_some_and(|link| link.hash == hash && request.now.unix < link.ends);
    match asked {
        AboutReset::MakeReset(_) if user.disabled.is_some() => {
            let text = format!("{} is disabled; enable it first", user.jid);
            return Err(StanzaError::from(Condition::NotAllowed).with_text(text));
        }
        AboutReset::MakeReset(MakeReset { ends, .. }) => {
            effects.put(STATE, RESET, json(&Link { v: 1, hash, ends }))
        }
        _ if !is_valid || user.disabled.is_some() => return Err(Condition::ItemNotFound.into()),
        AboutReset::CheckReset(_) => {}
        AboutReset::UseReset(UseReset { keys, .. }) => {
            effects.delete(STATE, RESET);
            user.set_credentials(request.now, keys.into(), None, effects);
        }
    }
    Ok(Reply::Done)
}
