//! Reads and changes mutes, and keeps their index.
//!
//! The registry has an entry for each mute twice, as `muted SCOPE UNTIL DIGEST`: for the whole server, and for its domain.
//! So a list reads only the mutes that have not ended. The record of the account or the room decides whether somebody is
//! muted. The entry is written before that record and removed after it, so a crash never leaves one too few.

use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, FormatChange, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::mutes::{MUTED_PREFIX, Mute, MuteRecord, MuteScope, ROOM_MUTES_MAX};
use stentor_entity_core::registry::RegistryRequest;
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::state::stored;
use stentor_xmpp::BareJid;

use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, ENDED_MUTES_REMOVED_MAX};
use crate::registry::{VERSION, decode, short_digest};
use crate::revocations::Revocation;
use crate::{AdminContext, ControlError, CursorPage, OperationResult};

/// A mute that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MuteEntry {
    /// The person's address.
    pub jid: String,
    /// The room in which the person is muted. `null` if the account is muted everywhere.
    pub room: Option<String>,
    /// When the mute ends (RFC 3339).
    pub until: String,
    /// The reason, if one was given.
    pub reason: Option<String>,
}

impl MuteEntry {
    pub(crate) fn new(person: &BareJid, room: Option<&BareJid>, mute: Mute) -> Self {
        Self {
            jid: person.to_string(),
            room: room.map(BareJid::to_string),
            until: AdminContext::timestamp(mute.until),
            reason: mute.reason,
        }
    }

    /// Its end and its reason, such as `until 2026-01-31T12:00:00Z: spam`.
    pub(crate) fn describe(&self) -> String {
        match &self.reason {
            Some(reason) => format!("until {}: {reason}", self.until),
            None => format!("until {}", self.until),
        }
    }
}

/// A mute in the registry.
#[derive(Serialize, Deserialize)]
struct IndexRecord {
    v: u8,
    person: String,
    room: Option<String>,
    /// The host of the room, or else of the account.
    host: String,
    until: u64,
}

impl IndexRecord {
    fn position(&self) -> String {
        let room = self.room.as_deref().unwrap_or_default();
        format!("{:020} {}", self.until, short_digest(&format!("{} {room}", self.person)))
    }

    /// The mute of this entry. `None` if it was lifted or replaced.
    async fn resolve(&self, context: &AdminContext) -> OperationResult<Option<MuteEntry>> {
        let parse = |address: &str| BareJid::parse(address).map_err(ControlError::internal);
        let person = parse(&self.person)?;
        let room = self.room.as_deref().map(parse).transpose()?;
        let mute = read(context, &person, room.as_ref()).await?.filter(|mute| mute.until == self.until);
        Ok(mute.map(|mute| MuteEntry::new(&person, room.as_ref(), mute)))
    }

    /// The changes that store this value under its two names, or delete them.
    fn writes(&self, value: Option<String>) -> [(String, Option<String>); 2] {
        [None, Some(&*self.host)]
            .map(|host| (format!("{} {}", list_name(host), self.position()), value.clone()))
    }
}

fn list_name(host: Option<&str>) -> String {
    format!("muted {}", host.map_or_else(|| "*".to_owned(), short_digest))
}

/// The mute in a record, unless it has ended.
pub(crate) fn current_mute(record: &[u8]) -> Option<Mute> {
    let MuteRecord { mute, .. } = stored::decode(record)?;
    (mute.until > AdminContext::now()).then_some(mute)
}

/// A person's mute in a room, or else that of the account. `None` if it has ended.
pub(crate) async fn read(
    context: &AdminContext,
    person: &BareJid,
    room: Option<&BareJid>,
) -> OperationResult<Option<Mute>> {
    let scope = MuteScope::from(room);
    let results = context.read_with_retry(&scope.owner(person), vec![scope.query(person)]).await?;
    let [QueryResult::Record(Some(record))] = &results[..] else { return Ok(None) };
    Ok(current_mute(&record.value))
}

/// A person's mute in a room, or else that of the account, as operations show it.
///
/// # Errors
/// The store has failed.
pub async fn find(
    context: &AdminContext,
    person: &BareJid,
    room: Option<&BareJid>,
) -> OperationResult<Option<MuteEntry>> {
    Ok(read(context, person, room).await?.map(|mute| MuteEntry::new(person, room, mute)))
}

/// The mutes in a room.
pub(crate) async fn in_room(context: &AdminContext, room: &BareJid) -> OperationResult<Vec<MuteEntry>> {
    let query = StoreQuery::RecordsBetween {
        collection: ROOM,
        after: Some(MUTED_PREFIX.into()),
        before: Some(format!("{}!", MUTED_PREFIX.trim_end()).into()),
        is_backward: false,
        limit: ROOM_MUTES_MAX as u32,
    };
    let results = context.read_with_retry(&EntityKey::Room(room.clone()), vec![query]).await?;
    let [QueryResult::Records(records)] = &results[..] else { return Err(ControlError::failed()) };
    let entries = records.iter().filter_map(|record| {
        let person = BareJid::parse(record.key.strip_prefix(MUTED_PREFIX)?).ok()?;
        Some(MuteEntry::new(&person, Some(room), current_mute(&record.value)?))
    });
    Ok(entries.collect())
}

/// A page of the mutes of a host or of the whole server, by their ends.
pub(crate) async fn list(
    context: &AdminContext,
    host: Option<&str>,
    after: Option<String>,
    limit: usize,
) -> OperationResult<CursorPage<MuteEntry>> {
    let after = after.unwrap_or_default().max(format!("{:020}", AdminContext::now()));
    let index = read_index(context, host, &after, limit).await?;
    let next = index.get(limit - 1).map(IndexRecord::position);
    let entries = try_join_all(index.iter().map(|entry| entry.resolve(context))).await?;
    Ok(CursorPage::from_entries(entries.into_iter().flatten().collect(), next))
}

async fn read_index(
    context: &AdminContext,
    host: Option<&str>,
    after: &str,
    limit: usize,
) -> OperationResult<Vec<IndexRecord>> {
    let records = context.registry_records(&list_name(host), after, limit).await?;
    Ok(records.iter().filter_map(|record| decode(&record.key, &record.value)).collect())
}

/// Removes the mutes of an erased person, on a host or on the whole server. The index has no entries by person, so this
/// reads all of them.
pub(crate) async fn erase_person(
    context: &AdminContext,
    host: Option<&str>,
    person: &BareJid,
) -> OperationResult<()> {
    let mut after = String::new();
    loop {
        let page = read_index(context, host, &after, CONTROL_PAGE_ENTRIES_MAX).await?;
        for entry in page.iter().filter(|entry| entry.person == person.as_str()) {
            if let Some(room) = entry.room.as_deref().and_then(|room| BareJid::parse(room).ok()) {
                let command = AdminCommand::Mute { person: person.to_string(), mute: None };
                context.run_task::<bool>(&EntityKey::Room(room), command).await?;
            }
            context.update_registry(RegistryRequest::Write(entry.writes(None).into())).await?;
        }
        let Some(last) = page.get(CONTROL_PAGE_ENTRIES_MAX - 1) else { return Ok(()) };
        after = last.position();
    }
}

/// Sets or lifts a person's mute in a room, or else that of the account.
pub(crate) async fn change(
    context: &AdminContext,
    person: &BareJid,
    room: Option<&BareJid>,
    mute: Option<Mute>,
) -> OperationResult<()> {
    // A restore can replay a mute in a store from before the upgrade.
    context
        .administration
        .level()
        .require(FormatChange::Mutes, "a mute")
        .map_err(ControlError::not_configured)?;
    let owner = MuteScope::from(room).owner(person);
    let missing = || match room {
        Some(room) => ControlError::not_found(format!("there is no room {room}")),
        None => ControlError::not_found(format!("there is no account {person}")),
    };
    let host = context.host_of(owner.jid().domain()).ok_or_else(missing)?;
    let index_record = |mute: &Mute| IndexRecord {
        v: VERSION,
        person: person.to_string(),
        room: room.map(BareJid::to_string),
        host: host.clone(),
        until: mute.until,
    };
    let replaced = read(context, person, room).await?.as_ref().map(index_record);
    let added = mute.as_ref().map(index_record);
    if let Some(added) = &added {
        let writes = added.writes(Some(serde_json::json!(added).to_string()));
        context.update_registry(RegistryRequest::Write(writes.into())).await?;
    }
    let command = AdminCommand::Mute { person: person.to_string(), mute: mute.clone() };
    if !context.run_task::<bool>(&owner, command).await?.ok_or_else(missing)? {
        return Err(ControlError::refused(format!("a room can have at most {ROOM_MUTES_MAX} muted people")));
    }
    let created = if room.is_none() { context.creation_time(person).await? } else { None };
    context.revocations.record(Revocation::Mute {
        person: context.recorded_name(person),
        created,
        room: room.map(BareJid::to_string),
        mute,
    });
    let mut outdated = read_index(context, None, "", ENDED_MUTES_REMOVED_MAX).await?;
    outdated.retain(|entry| entry.until <= AdminContext::now());
    let added_until = added.map(|added| added.until);
    outdated.extend(replaced.filter(|replaced| Some(replaced.until) != added_until));
    if !outdated.is_empty() {
        let writes = outdated.iter().flat_map(|entry| entry.writes(None));
        context.update_registry(RegistryRequest::Write(writes.collect())).await?;
    }
    Ok(())
}
