//! `stentor room list`: pages and searches the directory of a domain's rooms.

use std::collections::BTreeMap;

use clap::Args;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, StoreQuery};
use stentor_entity_core::names::has_words;
use stentor_entity_core::room_model::collection::OCCUPANTS;
use stentor_entity_core::room_model::localpart;
use stentor_entity_core::xep_0004_forms::SubmittedForm;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, ns};

use crate::cli::{CliError, CliSession, table};
use crate::inputs::{DomainInput, RoomJid};
use crate::operations::domains::hosted;
use crate::operations::people::user_selection::check_search_text;
use crate::operations::server::status;
use crate::range::AddressRange;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget, ResultPage,
};

/// List all rooms, including hidden rooms
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListRooms {
    /// List only the rooms of this domain
    #[arg(long)]
    #[schemars(
        description = "The domain whose rooms are listed [default: the caller's domain, otherwise the first domain]"
    )]
    pub host: Option<DomainInput>,
    /// List only the addresses that begin with this text
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// List only the rooms that have each word of this text in their name or address
    #[arg(long, value_name = "TEXT")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search: Option<String>,
    /// The maximum number of entries per page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The last address of the previous page
    #[arg(skip)]
    pub after: Option<RoomJid>,
}

/// A room in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomEntry {
    /// The room's address.
    pub jid: String,
    /// The room's name.
    pub name: String,
    /// True if the room is listed in the public room directory.
    pub is_public: Option<bool>,
    /// True if joining needs neither a membership nor a password.
    pub is_open: Option<bool>,
    /// The number of occupants. `null` if the room did not respond.
    pub occupants: Option<u64>,
}

impl RoomEntry {
    /// Who may find and join the room, in words.
    pub fn privacy(&self) -> &'static str {
        match self.is_public.zip(self.is_open) {
            Some((true, true)) => "public",
            Some((false, true)) => "hidden, open to all",
            Some((true, false)) => "private, listed",
            Some((false, false)) => "private",
            None => "",
        }
    }
}

/// Fills in the number of occupants. The directory's number is minutes old, so the rooms are asked. Empty rooms are
/// recognised in the store, and are not loaded.
async fn count_occupants(context: &AdminContext, entries: &mut [RoomEntry]) -> OperationResult<()> {
    let rooms = entries.iter().filter_map(|entry| BareJid::parse(&entry.jid).ok()).map(EntityKey::Room);
    let first_occupant = StoreQuery::Records { collection: OCCUPANTS, after: None, limit: 1 };
    let occupied = context.filter_with_rows(rooms.collect(), &[first_occupant]).await?;
    let counts = join_all(occupied.iter().map(|room| occupant_count(context, room))).await;
    let counts: BTreeMap<_, _> = occupied.iter().map(|room| room.jid().as_str()).zip(counts).collect();
    for entry in entries {
        entry.occupants = counts.get(entry.jid.as_str()).copied().unwrap_or(Some(0));
    }
    Ok(())
}

async fn occupant_count(context: &AdminContext, room: &EntityKey) -> Option<u64> {
    let query = ElementBuilder::new("query", ns::DISCO_INFO).build();
    let info = context.send_iq(room.clone(), IqType::Get, &query).await.ok()??;
    SubmittedForm::find_in(info.root())?.value("muc#roominfo_occupants")?.parse().ok()
}

/// The rooms of a range that follow `after` in the directory of a service, and whether more may follow.
async fn directory_page(
    context: &AdminContext,
    service: &BareJid,
    range: &AddressRange,
    after: Option<&str>,
    limit: Option<usize>,
) -> OperationResult<(Vec<RoomEntry>, bool)> {
    let mut set = ElementBuilder::new("query", ns::DISCO_ITEMS).open("set", ns::RESULT_SETS);
    if let Some(limit) = limit {
        set = set.open("max", ns::RESULT_SETS).text(&limit.to_string()).close();
    }
    if let Some(after) = after {
        set = set.open("after", ns::RESULT_SETS).text(after).close();
    }
    let query = context.send_iq(EntityKey::Service(service.clone()), IqType::Get, &set.build()).await?;
    let items = query.iter().flat_map(Element::children).filter(|item| item.is("item", ns::DISCO_ITEMS));
    let entry = |item: stentor_xml::ElementRef<'_>| {
        let name = item.attribute("name").unwrap_or_default().to_owned();
        let flag = |name| item.attribute(name)?.parse().ok();
        let jid = item.attribute("jid")?.to_owned();
        Some(RoomEntry { jid, name, is_public: flag("public"), is_open: flag("open"), occupants: None })
    };
    let mut entries: Vec<RoomEntry> = items.filter_map(entry).collect();
    let has_more = entries.last().is_some_and(|last| range.contains(&last.jid));
    entries.retain(|room| range.contains(&room.jid));
    Ok((entries, has_more))
}

/// The first rooms of a range that a text finds, and whether there are more. It reads the directory in order, because only
/// public rooms have an index of words.
async fn search_directory(
    context: &AdminContext,
    service: &BareJid,
    range: &AddressRange,
    text: &str,
) -> OperationResult<(Vec<RoomEntry>, bool)> {
    check_search_text(text)?;
    let is_match = |room: &RoomEntry| has_words(&format!("{} {}", room.name, localpart(&room.jid)), text);
    let mut found = Vec::new();
    let mut after = range.after.clone();
    while found.len() <= range.limit {
        let (page, has_more) = directory_page(context, service, range, after.as_deref(), None).await?;
        after = page.last().map(|last| last.jid.clone());
        found.extend(page.into_iter().filter(is_match));
        if !has_more {
            break;
        }
    }
    let has_more = found.len() > range.limit;
    found.truncate(range.limit);
    Ok((found, has_more))
}

impl Operation for ListRooms {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.list", AdminRole::Read, OperationEffect::Reads);
    type Output = ResultPage<RoomEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let host = self.host.map(|host| host.0).or_else(|| caller.domain.clone());
        let host = host.unwrap_or_else(|| context.first_host());
        context.require_served(&host)?;
        let Some(service) =
            context.hosts().muc_domain(&host).and_then(|service| BareJid::parse(service).ok())
        else {
            return Ok(ResultPage::new(Vec::new(), false));
        };
        let is_limited = self.limit.is_some();
        let range = AddressRange::new(self.prefix, self.after.map(|after| after.to_string()), self.limit)?;
        let (mut entries, has_more) = match &self.search {
            Some(text) => search_directory(context, &service, &range, text).await?,
            None => {
                directory_page(
                    context,
                    &service,
                    &range,
                    range.after.as_deref(),
                    is_limited.then_some(range.limit),
                )
                .await?
            }
        };
        count_occupants(context, &mut entries).await?;
        Ok(ResultPage::new(entries, has_more))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |room: &RoomEntry| {
            let occupants = room.occupants.map(|count| count.to_string()).unwrap_or_default();
            vec![room.jid.clone(), room.name.clone(), room.privacy().to_owned(), occupants]
        };
        table(&["ROOM", "NAME", "PRIVACY", "OCCUPANTS"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    /// If no domain is given, requests the rooms of every domain.
    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let hosts = match (&self.host, cli_session.call(&status::ShowStatus {})?) {
            (Some(host), _) => vec![host.to_string()],
            (None, status) if status.stored_domains == 0 => status.hosts,
            (None, _) => hosted::all(cli_session)?.into_iter().map(|entry| entry.domain).collect(),
        };
        let mut all = ResultPage::new(Vec::new(), false);
        for host in hosts {
            let mut list = Self {
                host: Some(DomainInput(host)),
                prefix: self.prefix.clone(),
                search: self.search.clone(),
                limit: None,
                after: None,
            };
            all.entries.extend(
                cli_session.fetch_all_pages(&mut list, |list, last| list.after = last.jid.parse().ok())?,
            );
        }
        cli_session.output.print(&all.entries, |_| self.format_output(&all))
    }
}
