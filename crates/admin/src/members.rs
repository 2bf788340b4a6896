//! Questions between members of a cluster on behalf of an operator, as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::{Command, Key, Reply};
use stentor_runtime::Administration;
use stentor_xmpp::BareJid;

use crate::domains::Keeper;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, LOADED_PAGE};
use crate::{ControlError, ControlErrorKind};

/// A question. A member of an older version does not answer one that it does not know.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Question {
    /// See [`Administration::loaded`]; the answer is a list of addresses.
    Loaded { after: Option<String>, limit: usize },
    /// See [`count_here`]; the answer is a list of numbers and nulls.
    Sessions { accounts: Vec<String> },
    /// See [`Keeper::answer_member`].
    Domains,
}

type Answered = Pin<Box<dyn Future<Output = Bytes> + Send>>;

/// The question that makes a member apply the changes of domains.
pub(crate) fn domains_question() -> Bytes {
    serde_json::to_vec(&Question::Domains).unwrap_or_default().into()
}

/// The function that answers other members.
pub fn answer_members(keeper: Arc<Keeper>) -> impl Fn(Administration, Bytes) -> Answered {
    move |administration, question| answer(administration, Arc::clone(&keeper), question)
}

fn answer(administration: Administration, keeper: Arc<Keeper>, question: Bytes) -> Answered {
    Box::pin(async move {
        let answer = match serde_json::from_slice(&question) {
            Ok(Question::Loaded { after, limit }) => {
                let after = after.and_then(|after| BareJid::parse(&after).ok());
                let users = administration.loaded(after, limit.min(LOADED_PAGE)).await;
                serde_json::to_vec(&users.iter().map(BareJid::as_str).collect::<Vec<_>>())
            }
            Ok(Question::Sessions { accounts }) => {
                let accounts = accounts.iter().take(CONTROL_PAGE_ENTRIES_MAX);
                let accounts: Option<Vec<_>> = accounts.map(|jid| BareJid::parse(jid).ok()).collect();
                serde_json::to_vec(&count_here(&administration, &accounts.unwrap_or_default()).await)
            }
            Ok(Question::Domains) => return keeper.answer_member().await,
            Err(_) => return Bytes::new(),
        };
        answer.unwrap_or_default().into()
    })
}

/// The number of sessions of each account. `None` if its member does not answer. Each member is asked only for its own
/// accounts, and no account is loaded.
pub(crate) async fn count_sessions(
    administration: &Administration,
    accounts: &[BareJid],
) -> Vec<Option<u64>> {
    let shares = administration.by_other_member(accounts).await;
    let question = |accounts: &[BareJid]| {
        let question = Question::Sessions { accounts: accounts.iter().map(BareJid::to_string).collect() };
        Bytes::from(serde_json::to_vec(&question).unwrap_or_default())
    };
    let questions = shares.iter().map(|(member, accounts)| (*member, question(accounts))).collect();
    let (here, answers) =
        tokio::join!(count_here(administration, accounts), administration.ask_each(questions));
    let mut there = BTreeMap::new();
    for (accounts, answer) in shares.values().zip(answers) {
        let counts: Option<Vec<Option<u64>>> = answer.and_then(|answer| serde_json::from_slice(&answer).ok());
        let counts = counts.into_iter().flatten().chain(std::iter::repeat(None));
        there.extend(accounts.iter().zip(counts));
    }
    accounts.iter().zip(here).map(|(account, here)| there.get(account).copied().unwrap_or(here)).collect()
}

/// The number of sessions of each account at this member. An account that is not loaded has none.
async fn count_here(administration: &Administration, accounts: &[BareJid]) -> Vec<Option<u64>> {
    let loaded = administration.loaded_among(accounts).await;
    let mut counts = Vec::with_capacity(accounts.len());
    for account in accounts {
        let reply = match loaded.contains(account) {
            true => administration.ask(Key::User(account.clone()), Command::Sessions).await,
            false => Some(Reply::NotFound),
        };
        counts.push(match reply {
            Some(Reply::Sessions(sessions)) => Some(sessions.len() as u64),
            Some(Reply::NotFound) => Some(0),
            _ => None,
        });
    }
    counts
}

/// Users that any member has loaded, after `after`. There are at most `limit` of them, and at most [`LOADED_PAGE`].
/// If there are fewer, no more follow. Every user with a session is included, unless the user's slot is moving.
///
/// # Errors
/// A member does not answer, so its users are unknown.
pub(crate) async fn loaded(
    administration: &Administration,
    after: Option<BareJid>,
    limit: usize,
) -> Result<Vec<BareJid>, ControlError> {
    let question = Question::Loaded { after: after.as_ref().map(BareJid::to_string), limit };
    let question = serde_json::to_vec(&question).unwrap_or_default();
    let mut users: BTreeSet<_> = administration.loaded(after, limit).await.into_iter().collect();
    for (name, answer) in administration.ask_members(question.into()).await {
        let there = answer.and_then(|answer| serde_json::from_slice::<Vec<String>>(&answer).ok());
        let there = there.ok_or_else(|| {
            let message = format!("the member {name} does not answer; try again when it does or has left");
            ControlError::new(ControlErrorKind::Unavailable, message)
        })?;
        users.extend(there.iter().filter_map(|user| BareJid::parse(user).ok()));
    }
    Ok(users.into_iter().take(limit).collect())
}
