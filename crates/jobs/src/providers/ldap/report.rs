//! The result of a round. The registry keeps the last one of each domain, so that every member can show it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::Reply;
use stentor_entities::registry;
use stentor_runtime::Administration;
use stentor_xmpp::BareJid;

use super::limits::{NAME_CHARACTERS_MAX, NAMES_MAX};
use super::plan::Change;
use crate::registry::VERSION;
use crate::{Answer, Context};

/// What a round has changed. After a dry run, it is what a round would change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Report {
    /// When it ended (RFC 3339).
    pub ended: String,
    /// How long it took.
    pub milliseconds: u64,
    /// The server that gave the listing. `None` if none did.
    pub server: Option<String>,
    /// The enabled people in the directory.
    pub people: u64,
    /// New accounts.
    pub created: Names,
    /// Accounts that existed before, and now belong to a person in the directory.
    pub linked: Names,
    /// Accounts that are enabled again.
    pub enabled: Names,
    /// Accounts that were disabled, each with the reason.
    pub disabled: Names,
    /// All groups of the directory, each with the number of its members.
    pub groups: Names,
    /// Those that are new or have changed. A dry run does not compare them.
    pub groups_changed: Names,
    /// Groups that the directory no longer has.
    pub groups_removed: Names,
    /// People and groups that were left out, each with the reason.
    pub problems: Names,
    /// Why the round did not do all its work.
    pub error: Option<String>,
}

/// A list that may be long.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Names {
    /// The number of its entries.
    pub count: u64,
    /// The first hundred.
    pub first: Vec<String>,
}

impl Names {
    pub(super) fn add(&mut self, mut name: String) {
        self.count += 1;
        if let Some((end, _)) = name.char_indices().nth(NAME_CHARACTERS_MAX) {
            name.replace_range(end.., "…");
        }
        if self.first.len() < NAMES_MAX {
            self.first.push(name);
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Stored<T> {
    v: u8,
    report: T,
}

impl Report {
    pub(super) fn note(&mut self, jid: &BareJid, change: Change) {
        match change {
            Change::Create => self.created.add(jid.to_string()),
            Change::Link | Change::Relink => self.linked.add(jid.to_string()),
            Change::Enable => self.enabled.add(jid.to_string()),
            Change::Disable(cause) => self.disabled.add(format!("{jid}: {}", cause.reason())),
        }
    }

    /// The report of the last round at a domain.
    pub async fn last(context: &Context, domain: &str) -> Answer<Option<Self>> {
        Ok(context.record::<Stored<Self>>(&record(domain)).await?.map(|stored| stored.report))
    }

    pub(super) async fn store(&self, context: &Context, domain: &str) -> Answer<()> {
        let value = serde_json::to_string(&Stored { v: VERSION, report: self }).unwrap_or_default();
        context.register(registry::Change::Write(vec![(record(domain), Some(value))])).await.map(drop)
    }
}

fn record(domain: &str) -> String {
    format!("ldap {domain}")
}

/// Deletes the report of a domain that is being removed. Returns true once there is none.
pub(crate) async fn erase(administration: &Administration, domain: &str) -> bool {
    let take = registry::Change::Take(vec![record(domain)]).command();
    matches!(administration.ask(registry::key(), take).await, Some(Reply::Done | Reply::NotFound))
}
