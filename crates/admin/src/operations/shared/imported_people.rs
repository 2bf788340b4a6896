//! Decides whom imported data means by an address: the account that has the name now, or a former user of the old
//! server.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::{ACCOUNT, ROSTER, STATE};
use stentor_entity_core::account_model::{
    CREDENTIALS, EXTERNAL, FormerUserRecord, is_imported_removal, removed_name_query,
};
use stentor_entity_core::admin_tasks::purge::has_rows;
use stentor_entity_core::delivery::entry::{LogEntry, contact};
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::state::stored::{self, ROWS_MAX};
use stentor_entity_core::transfer::import_state_query;
use stentor_xmpp::BareJid;

use super::authored_messages::may_have_messages;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, ControlError, OperationResult};

/// The way in which a name has got its account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccountOrigin {
    /// An import or a login provider has brought it, so it is the person whom the old server knew by this name.
    Brought,
    /// It was created here.
    Created,
    /// It was created here, under the name of a former user of the old server.
    Successor,
}

impl AccountOrigin {
    /// `None` if the name has no account.
    pub(crate) async fn read(context: &AdminContext, name: &BareJid) -> OperationResult<Option<Self>> {
        let key = EntityKey::User(name.clone());
        let queries = vec![
            StoreQuery::Record { collection: ACCOUNT, key: CREDENTIALS.into() },
            FormerUserRecord::query(),
            import_state_query(&key),
            StoreQuery::Record { collection: STATE, key: EXTERNAL.into() },
        ];
        let results = context.read_with_retry(&key, queries).await?;
        let [QueryResult::Record(account), QueryResult::Record(former), sources @ ..] = &results[..] else {
            return Err(ControlError::failed());
        };
        let origin = match FormerUserRecord::decode(former.as_ref()) {
            Some(FormerUserRecord::Taken) => Self::Successor,
            _ if has_rows(sources) => Self::Brought,
            _ => Self::Created,
        };
        Ok(account.is_some().then_some(origin))
    }
}

/// The earlier holders of an account's name, whose messages and items are not the account's own.
pub(crate) struct Predecessors {
    /// The time up to which an earlier account or person had the name, in milliseconds since 1970 UTC.
    until: Option<u64>,
    /// True if the imported messages under the name are somebody else's.
    has_imported_messages: bool,
}

impl Predecessors {
    /// The predecessors of an account in a room or a node.
    pub(crate) async fn read(
        context: &AdminContext,
        account: &BareJid,
        place: &EntityKey,
    ) -> OperationResult<Self> {
        let until = context.administration.removed_until(account.clone()).await;
        Ok(match AccountOrigin::read(context, account).await? {
            // The old server's mark of a deletion is then older than the account.
            Some(AccountOrigin::Brought)
                if until.is_some() && has_imported_removal(context, account).await? =>
            {
                Self { until: None, has_imported_messages: false }
            }
            Some(AccountOrigin::Brought) | None => Self { until, has_imported_messages: false },
            Some(AccountOrigin::Successor) => {
                Self { until: context.creation_time(account).await?, has_imported_messages: true }
            }
            // A former user who has left nothing but an occupant id has no record. If the import had known the account,
            // it would have brought it, unless the account was there first.
            Some(AccountOrigin::Created) => {
                let imported_at = room_created_at(context, place).await?;
                Self { until, has_imported_messages: imported_at <= context.creation_time(account).await? }
            }
        })
    }

    /// True if what was written at this time is a predecessor's.
    pub(crate) fn has_time(&self, at: u64) -> bool {
        Some(at) <= self.until
    }

    /// True if this message of a room is a predecessor's.
    pub(crate) fn has_message(&self, entry: &LogEntry) -> bool {
        self.has_time(entry.at) || self.has_imported_messages && entry.alias.is_some()
    }
}

async fn room_created_at(context: &AdminContext, room: &EntityKey) -> OperationResult<Option<u64>> {
    let record =
        context.read_record(room, StoreQuery::Record { collection: ROOM, key: "founded".into() }).await?;
    let record = record.and_then(|record| stored::decode::<serde_json::Value>(&record.value));
    Ok(record.and_then(|record| record.get("at")?.as_u64()))
}

/// True if the old server has marked this name as deleted, and no account with it was removed here since.
async fn has_imported_removal(context: &AdminContext, name: &BareJid) -> OperationResult<bool> {
    let query = removed_name_query(name.local().unwrap_or_default());
    let removal = context.read_record(&EntityKey::User(name.to_domain()), query).await?;
    Ok(removal.as_ref().is_some_and(is_imported_removal))
}

/// True if a name without an account is that of a former user of an old server. Nothing records a name that only has
/// chats, so without a record this searches the imported data of a host, or of all hosts.
pub(crate) async fn is_former_user(
    context: &AdminContext,
    scope: Option<&str>,
    name: &BareJid,
) -> OperationResult<bool> {
    if !context.is_account_name(name) {
        return Ok(false);
    } else if context.has_dormant_rights(name).await? {
        return Ok(true);
    } else if context.administration.removed_until(name.clone()).await.is_some() {
        return has_imported_removal(context, name).await;
    }
    for target in [WalkTarget::Accounts, WalkTarget::Rooms, WalkTarget::Nodes] {
        let mut walk = EntityWalk::new(context, target, scope);
        while let Some(page) = walk.next_page().await? {
            let imported = context.filter_imported(page).await?;
            if try_join_all(imported.iter().map(|entity| mentions(context, entity, name)))
                .await?
                .contains(&true)
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

async fn mentions(context: &AdminContext, entity: &EntityKey, name: &BareJid) -> OperationResult<bool> {
    match entity {
        EntityKey::Room(_) => may_have_messages(context, entity, name).await,
        EntityKey::User(_) => {
            let contact = Some(contact(&name.to_jid()));
            let queries = vec![
                StoreQuery::Record { collection: ROSTER, key: name.as_str().into() },
                StoreQuery::LogBetween {
                    contact,
                    after: LogId(0),
                    before: LogId::END,
                    is_backward: true,
                    limit: 1,
                },
            ];
            Ok(has_rows(&context.read_with_retry(entity, queries).await?)
                || waiting_peers(context, entity).await?.contains(name.as_str()))
        }
        _ => {
            let people = context.people_mentioned_in(entity).await?;
            Ok(people.grantees.contains(name) || people.authors.contains(name))
        }
    }
}

/// The bare addresses from which an account has imported offline messages. Unless such a message is archived, no
/// index or record leads to it.
pub(crate) async fn waiting_peers(
    context: &AdminContext,
    account: &EntityKey,
) -> OperationResult<BTreeSet<String>> {
    let results = context.read_with_retry(account, vec![StoreQuery::LogOpen { limit: ROWS_MAX }]).await?;
    let [QueryResult::Log(rows)] = &results[..] else { return Err(ControlError::failed()) };
    let entries = rows.iter().filter_map(|row| LogEntry::from_row(row).ok());
    Ok(entries.filter_map(|entry| Some(entry.peer()?.bare().to_owned())).collect())
}
