//! The part of a person's export for which XEP-0227 has no place: groups, rooms, roles, mutes, reports and the list of files.
//! It is a JSON object with one list for each section. An import does not read it.

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::mutes::MuteScope;
use stentor_entity_core::protocol::accounts::{AccountRooms, ListAccountRooms};
use stentor_entity_core::room_model::affiliation_query;
use stentor_entity_core::room_model::collection::{ROOM, VOICES};
use stentor_http::UploadAdminError;
use stentor_transfer::ExportCursor;
use stentor_xmpp::BareJid;

use super::person_export::{file_path, scope};
use crate::inputs::{AccountJid, AccountOrDomainJid, DomainInput};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, WALK_PAGE_SIZE};
use crate::operations::moderation::reports::{ListReports, ReportEntry};
use crate::operations::people::contacts::ListContacts;
use crate::operations::people::devices::ListUserDevices;
use crate::operations::programs::nodes::ListNodes;
use crate::operations::shared::group_membership::groups_of;
use crate::operations::shared::mutes::{self, MuteEntry};
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, CursorPage, Operation, OperationResult};

/// A list in the details. Its name in snake case is its key.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
enum DetailSection {
    AssignedNames,
    Roles,
    Mutes,
    Groups,
    Contacts,
    Rooms,
    Nodes,
    Devices,
    ReportsByPerson,
    ReportsAboutPerson,
    Files,
}

/// The sections, by the stage of an [`ExportCursor`].
const SECTIONS: [DetailSection; 11] = [
    DetailSection::AssignedNames,
    DetailSection::Roles,
    DetailSection::Mutes,
    DetailSection::Groups,
    DetailSection::Contacts,
    DetailSection::Rooms,
    DetailSection::Nodes,
    DetailSection::Devices,
    DetailSection::ReportsByPerson,
    DetailSection::ReportsAboutPerson,
    DetailSection::Files,
];

/// A page of one section.
#[derive(Serialize, Deserialize)]
pub(super) struct DetailsPage {
    pub section: String,
    pub entries: Vec<Value>,
    /// `None` after the last page of the last section.
    pub next: Option<ExportCursor>,
}

/// Entries of a section, and the position of its next page.
type SectionPage = (Vec<Value>, Option<String>);

/// Reads a page of a person's details.
pub(super) async fn read_page(
    context: &AdminContext,
    caller: &Caller,
    person: &BareJid,
    ExportCursor { stage, after }: ExportCursor,
) -> OperationResult<DetailsPage> {
    let section =
        SECTIONS.get(stage).ok_or_else(|| ControlError::bad_request("the export has no such part"))?;
    let caller = &Caller { domain: scope(context, caller)?, ..caller.clone() };
    let jid = AccountJid(person.clone());
    let (entries, after) = match section {
        DetailSection::AssignedNames => {
            let name = context.profile_summary(person).await?.and_then(|profile| profile.assigned_name);
            (name.into_iter().map(Value::from).collect(), None)
        }
        DetailSection::Roles => (roles(context, person).await?, None),
        DetailSection::Mutes => {
            (mutes::find(context, person, None).await?.iter().map(|mute| json!(mute)).collect(), None)
        }
        DetailSection::Groups => (groups(context, person).await?, None),
        // Unlike the stored roster, this list has the contacts from groups.
        DetailSection::Contacts => to_section(ListContacts { jid, after }.run(context, caller).await?),
        DetailSection::Rooms => rooms(context, caller, person, after).await?,
        DetailSection::Nodes => {
            match (ListNodes { jid: Some(jid), after, ..ListNodes::default() }).run(context, caller).await {
                // The domain has no PubSub service, or the person may not use it.
                Err(error)
                    if error.kind == ControlErrorKind::Refused
                        || error.http_status() == 404
                        || error.is_permanent =>
                {
                    (vec![json!({ "error": error.to_string() })], None)
                }
                page => to_section(page?),
            }
        }
        DetailSection::Devices => (
            ListUserDevices { jid }.run(context, caller).await?.iter().map(|device| json!(device)).collect(),
            None,
        ),
        DetailSection::ReportsByPerson => {
            let host = Some(DomainInput(person.domain().to_owned()));
            let page = ListReports { host, about: None, after, limit: None }.run(context, caller).await?;
            let own = page.entries.iter().filter(|report| report.reporter == person.as_str());
            (own.map(report_by_person).collect(), page.position.next)
        }
        DetailSection::ReportsAboutPerson => {
            let about = Some(AccountOrDomainJid(person.clone()));
            let page = ListReports { host: None, about, after, limit: None }.run(context, caller).await?;
            (page.entries.iter().map(report_about_person).collect(), page.position.next)
        }
        DetailSection::Files => files(context, person, after).await?,
    };
    let stage = if after.is_some() { stage } else { stage + 1 };
    Ok(DetailsPage {
        section: json!(section).as_str().unwrap_or_default().to_owned(),
        entries,
        next: (stage < SECTIONS.len()).then_some(ExportCursor { stage, after }),
    })
}

fn to_section<T: Serialize>(page: CursorPage<T>) -> SectionPage {
    (page.entries.iter().map(|entry| json!(entry)).collect(), page.position.next)
}

async fn roles(context: &AdminContext, person: &BareJid) -> OperationResult<Vec<Value>> {
    let Some(grant) = context.role_grant(person).await? else { return Ok(Vec::new()) };
    Ok(vec![json!({
        "role": grant.role,
        "domain": grant.scope.domain,
        "since": AdminContext::timestamp(grant.scope.since),
        "expires": grant.scope.expires.map(AdminContext::timestamp),
    })])
}

async fn groups(context: &AdminContext, person: &BareJid) -> OperationResult<Vec<Value>> {
    let mut entries = Vec::new();
    for group in groups_of(context, person).await? {
        let name = context.existing_group(&group).await?.map(|stored| stored.head.name);
        entries.push(json!({ "group": group.as_str(), "name": name }));
    }
    Ok(entries)
}

/// The rooms that store an affiliation, a ban, voice, a mute, a hat or a subscription of the person.
async fn rooms(
    context: &AdminContext,
    caller: &Caller,
    person: &BareJid,
    after: Option<String>,
) -> OperationResult<SectionPage> {
    let AccountRooms { mut addresses, subscriptions, next } =
        context.send_request(person, ListAccountRooms { after: after.clone() }).await?;
    let is_in_page =
        |room: &String| Some(room) > after.as_ref() && next.as_ref().is_none_or(|last| room <= last);
    addresses.extend(subscriptions.keys().filter(|room| is_in_page(room)).cloned());
    addresses.sort();
    addresses.dedup();
    let mut rooms: Vec<BareJid> = addresses.iter().filter_map(|room| BareJid::parse(room).ok()).collect();
    // A limited caller must not learn of another tenant's rooms.
    rooms.retain(|room| caller.domain.is_none() || context.host_of(room.domain()) == caller.domain);
    let mut entries = Vec::new();
    for batch in rooms.chunks(WALK_PAGE_SIZE) {
        let reads =
            batch.iter().map(|room| room_entry(context, room, person, subscriptions.get(room.as_str())));
        entries.extend(try_join_all(reads).await?);
    }
    Ok((entries, next))
}

async fn room_entry(
    context: &AdminContext,
    room: &BareJid,
    person: &BareJid,
    subscribed_as: Option<&String>,
) -> OperationResult<Value> {
    let queries = vec![
        affiliation_query(person),
        StoreQuery::Record { collection: VOICES, key: person.as_str().into() },
        StoreQuery::Record { collection: ROOM, key: "hats".into() },
        MuteScope::Room(room).query(person),
    ];
    let results = context.read_with_retry(&EntityKey::Room(room.clone()), queries).await?;
    let [affiliation, voice, hats] = [0, 1, 2].map(|index| match results.get(index) {
        Some(QueryResult::Record(Some(record))) => serde_json::from_slice(&record.value).unwrap_or_default(),
        _ => Value::Null,
    });
    let mute = match results.get(3) {
        Some(QueryResult::Record(Some(record))) => mutes::current_mute(&record.value),
        _ => None,
    };
    let worn = hats.get("worn").and_then(|worn| worn.get(person.as_str())?.as_array());
    let titles: Vec<&Value> = worn
        .into_iter()
        .flatten()
        .filter_map(|uri| hats.get("hats")?.get(uri.as_str()?)?.get("title"))
        .collect();
    Ok(json!({
        "room": room.as_str(),
        "affiliation": affiliation.get("affiliation"),
        "nickname": affiliation.get("nick"),
        "reason": affiliation.get("reason"),
        "has_voice": voice.get("has_voice"),
        "mute": mute.map(|mute| MuteEntry::new(person, Some(room), mute)),
        "hats": titles,
        "subscribed_as": subscribed_as,
    }))
}

/// A report as its reporter has sent it. It lacks the account behind a nickname, which a room may hide.
fn report_by_person(report: &ReportEntry) -> Value {
    json!({
        "time": report.time,
        "reported": report.reported,
        "resource": report.resource,
        "reason": report.reason,
        "comment": report.comment,
    })
}

/// A report without anything that could identify its reporter: the time of day, the place, the messages, or free text.
fn report_about_person(report: &ReportEntry) -> Value {
    let reason = ["spam", "abuse"].into_iter().find(|known| *known == report.reason).unwrap_or("other");
    json!({ "date": report.time.get(..10), "reason": reason })
}

async fn files(
    context: &AdminContext,
    person: &BareJid,
    after: Option<String>,
) -> OperationResult<SectionPage> {
    let Some(uploads) = &context.files else { return Ok((Vec::new(), None)) };
    let mut files = match uploads.list(person.to_string()).await {
        Err(UploadAdminError::Disabled) => return Ok((Vec::new(), None)),
        files => files?,
    };
    // An earlier account with this name may have left files.
    let predecessor = context.administration.removed_until(person.clone()).await;
    files
        .retain(|file| Some(file.time.as_millis() as u64) > predecessor && Some(&file.name) > after.as_ref());
    files.sort_by(|one, other| one.name.cmp(&other.name));
    files.truncate(CONTROL_PAGE_ENTRIES_MAX);
    let names = uploads.file_names(person.to_string()).await?;
    let mut entries = Vec::new();
    for file in &files {
        let name = names.get(&file.name).map(String::as_str);
        entries.push(json!(ExportedFile {
            id: file.name.clone(),
            name: name.map(str::to_owned),
            path: file_path(&file.name, name),
            bytes: file.bytes,
            time: AdminContext::timestamp(file.time.as_millis() as u64),
        }));
    }
    Ok((entries, files.get(CONTROL_PAGE_ENTRIES_MAX - 1).map(|last| last.name.clone())))
}

/// An entry of the section `files`.
#[derive(Serialize, Deserialize)]
pub(super) struct ExportedFile {
    /// The random part of its URL.
    pub id: String,
    /// The name that its uploader gave it, if that is known.
    pub name: Option<String>,
    /// The path of its content in the export.
    pub path: String,
    pub bytes: u64,
    pub time: String,
}
