//! `stentor room`. The server sends a room the requests that its owners would send.

use std::collections::BTreeMap;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::CreateRoom;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, Jid, ns};

use crate::cli::{CliError, CliSession};
use crate::inputs::{AccountJid, AccountOrDomainJid, RoomJid, RoomValues};
use crate::operations::people::person_names::NameTable;
use crate::operations::shared::account_lookup;
use crate::operations::shared::mutes::{self, MuteEntry};
use crate::operations::shared::room_members::{RoomMemberState, settled_members};
use crate::operations::shared::room_settings::{
    SettingAssignment, changes, check_setting_names, check_setting_values, configuration, settings,
};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

const AFFILIATIONS: [&str; 5] = ["owner", "admin", "member", "outcast", "none"];

/// Show one room: its settings, members and occupants
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowRoom {
    /// The room's address, such as lounge@rooms.example.org
    pub room: RoomJid,
}

/// One room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomDetails {
    /// The room's address.
    pub jid: String,
    /// The room's configuration, by the names that `room change` takes.
    pub settings: BTreeMap<String, String>,
    /// The settings as typed JSON values.
    #[serde(default)]
    pub values: RoomValues,
    /// Everybody with an affiliation.
    pub people: Vec<RoomMember>,
    /// The addresses of its occupants.
    pub occupants: Vec<String>,
    /// The nickname of each occupant, by its address.
    #[serde(default)]
    pub nicknames: BTreeMap<String, String>,
    /// The people who are muted in the room. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub muted: Vec<MuteEntry>,
}

/// A person with an affiliation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomMember {
    /// The person's address, or a domain.
    pub jid: String,
    /// The affiliation.
    pub affiliation: String,
}

impl Operation for ShowRoom {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.show", AdminRole::Read, OperationEffect::Reads);
    type Output = RoomDetails;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<RoomDetails> {
        let room = self.room.0;
        require_room_service(context, &room)?;
        let mut settings = settings(context, &room).await?;
        // With the password, a reader could enter the room.
        settings.retain(|name, _| name != "roomsecret" || caller.role > AdminRole::Read);
        let mut people = Vec::new();
        for affiliation in ["owner", "admin", "member", "outcast"] {
            let query = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
            let query = query.attr("affiliation", affiliation).build();
            let result = context.send_iq(EntityKey::Room(room.clone()), IqType::Get, &query).await?;
            let jid = |item: stentor_xml::ElementRef<'_>| BareJid::parse(item.attribute("jid")?).ok();
            let affiliation = affiliation.to_owned();
            people.extend(result.iter().flat_map(Element::children).filter_map(|item| {
                Some(RoomMember { jid: jid(item)?.to_string(), affiliation: affiliation.clone() })
            }));
        }
        let mut occupants = Vec::new();
        let mut nicknames = BTreeMap::new();
        for role in ["moderator", "participant", "visitor"] {
            let query = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
            let query = query.attr("role", role).build();
            let result = context.send_iq(EntityKey::Room(room.clone()), IqType::Get, &query).await?;
            for item in result.iter().flat_map(Element::children) {
                let Some(jid) = item.attribute("jid").and_then(|jid| Jid::parse(jid).ok()) else { continue };
                // The list of a role also has the subscribers who are not in the room, by their bare addresses.
                if jid.is_bare() {
                    continue;
                }
                occupants.push(jid.to_string());
                nicknames.extend(item.attribute("nick").map(|nick| (jid.to_string(), nick.to_owned())));
            }
        }
        let settings =
            settings.into_iter().map(|(name, setting)| (name, setting.values.join(", "))).collect();
        Ok(RoomDetails {
            jid: room.to_string(),
            values: RoomValues::from_texts(&settings),
            settings,
            people,
            occupants,
            nicknames,
            muted: mutes::in_room(context, &room).await?,
        })
    }

    fn format_output(&self, room: &RoomDetails) -> Vec<String> {
        room.lines(&NameTable::default())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let room = cli_session.call(&self)?;
        let affiliated = room.people.iter().map(|person| person.jid.as_str());
        let present = room.occupants.iter().map(|occupant| account_of(occupant));
        let names = NameTable::fetch(cli_session, affiliated.chain(present))?;
        cli_session.output.print(&room, |room| room.lines(&names))
    }
}

/// The bare part of an occupant's own address.
fn account_of(occupant: &str) -> &str {
    occupant.split_once('/').map_or(occupant, |(account, _)| account)
}

impl RoomDetails {
    fn lines(&self, names: &NameTable) -> Vec<String> {
        let mut lines = vec![format!("room: {}", self.jid), "settings:".to_owned()];
        lines.extend(self.settings.iter().map(|(name, value)| format!("  {name}={value}")));
        lines.push("people:".to_owned());
        for RoomMember { jid, affiliation } in &self.people {
            lines.push(format!("  {jid}: {affiliation}{}", names.suffix(jid)));
        }
        lines.push("in the room:".to_owned());
        for occupant in &self.occupants {
            let nickname =
                self.nicknames.get(occupant).map(|nickname| format!(" as {nickname}")).unwrap_or_default();
            lines.push(format!("  {occupant}{nickname}{}", names.suffix(account_of(occupant))));
        }
        if !self.muted.is_empty() {
            lines.push("muted:".to_owned());
            lines.extend(self.muted.iter().map(|mute| format!("  {} {}", mute.jid, mute.describe())));
        }
        lines
    }
}

/// Create a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateChatRoom {
    /// The room's address
    pub room: RoomJid,
    /// The owner's address
    #[arg(long, value_name = "JID")]
    pub owner: AccountJid,
}

impl Operation for CreateChatRoom {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.create", AdminRole::Moderate, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room).with_audited_account(&self.owner)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        require_room_service(context, &self.room)?;
        context.require_open(self.room.domain())?;
        change(context, self.room, CreateRoom { owner: self.owner.0 }.to_element()).await
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the room is created".to_owned()]
    }
}

/// Delete a room and its history
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DestroyRoom {
    /// The room's address
    pub room: RoomJid,
    /// A reason to show to the room's occupants
    #[arg(long)]
    pub reason: Option<String>,
}

impl Operation for DestroyRoom {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.destroy", AdminRole::Moderate, OperationEffect::Destroys);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let mut destroy = ElementBuilder::new("query", ns::MUC_OWNER).open("destroy", ns::MUC_OWNER);
        if let Some(reason) = self.reason {
            destroy = destroy.open("reason", ns::MUC_OWNER).text(&reason).close();
        }
        change(context, self.room, destroy.build()).await
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the room is destroyed".to_owned()]
    }
}

/// Change a person's affiliation with a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetRoomAffiliation {
    /// The room's address
    pub room: RoomJid,
    /// The person's address, or a domain for all its users
    pub person: AccountOrDomainJid,
    /// The new affiliation
    #[arg(value_parser = AFFILIATIONS)]
    #[schemars(extend("enum" = AFFILIATIONS))]
    pub affiliation: String,
}

impl Operation for SetRoomAffiliation {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.affiliate", AdminRole::Moderate, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room).with_audited_account(&self.person).detail(self.affiliation.clone())
    }

    fn validate(&self) -> OperationResult<()> {
        if !AFFILIATIONS.contains(&self.affiliation.as_str()) {
            return Err(ControlError::bad_request(format!(
                "the affiliation must be one of: {}",
                AFFILIATIONS.join(", ")
            )));
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let item = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
        let query = item.attr("jid", self.person.as_str()).attr("affiliation", &self.affiliation).build();
        let done = change(context, self.room.clone(), query).await?;
        let is_person = self.person.local().is_some();
        // A limited caller must not learn which accounts another domain has.
        if !is_person
            || self.affiliation == "none"
            || !caller.has_rights(AdminRole::Read, Some(self.person.domain()))
        {
            return Ok(done);
        }
        if self.affiliation == "outcast" {
            let is_local = context.hosts().get(self.person.domain()).is_some();
            if is_local && !account_lookup::exists(context, &self.person).await? {
                let warning = format!("{} has no account, so nobody is kept out yet", self.person);
                return Ok(Done { warnings: vec![warning], ..done });
            }
            return Ok(done);
        }
        let members = settled_members(context, &self.room, vec![self.person.to_string()]).await?;
        Ok(Done { warnings: members.iter().filter_map(RoomMemberState::warning).collect(), ..done })
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        match self.person.local() {
            Some(_) => done.lines("the affiliation is changed"),
            None => {
                done.lines(&format!("the affiliation is changed for all users of the domain {}", self.person))
            }
        }
    }
}

/// Change a room's settings. `stentor room show` lists the names of the settings
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = false))]
pub struct ConfigureRoom {
    /// The room's address
    pub room: RoomJid,
    /// A setting, such as membersonly=1. Separate multiple values with commas
    #[arg(value_name = "NAME=VALUE", required = true)]
    #[serde(default)]
    pub settings: Vec<SettingAssignment>,
    /// The settings as typed JSON values.
    #[arg(skip)]
    #[serde(flatten)]
    #[schemars(description = "")]
    pub values: RoomValues,
}

impl Operation for ConfigureRoom {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.config", AdminRole::Moderate, OperationEffect::Changes);
    type Output = Done;

    /// A value may be the room's password, so the log has only the names.
    fn target(&self) -> OperationTarget {
        let names: Vec<_> =
            changes(&self.settings, &self.values).into_iter().map(|change| change.name).collect();
        OperationTarget::room(&self.room).detail(names.join(", "))
    }

    fn validate(&self) -> OperationResult<()> {
        check_setting_names(&self.settings)?;
        check_setting_values(changes(&self.settings, &self.values))
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        require_room_service(context, &self.room)?;
        let form = configuration(context, &self.room, &changes(&self.settings, &self.values)).await?;
        change(context, self.room, form).await
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the settings are changed".to_owned()]
    }
}

/// Refuses an address that is not at a room service of this server.
pub(crate) fn require_room_service(context: &AdminContext, room: &BareJid) -> OperationResult<()> {
    if context.hosts().is_room_service(room.domain()) {
        return Ok(());
    }
    Err(ControlError::not_found(format!(
        "{} is not a room service of this server; check the part of the room's address after the @",
        room.domain()
    )))
}

async fn change(context: &AdminContext, room: RoomJid, payload: Element) -> OperationResult {
    require_room_service(context, &room)?;
    context.send_iq(EntityKey::Room(room.0), IqType::Set, &payload).await?;
    Done::OK
}
