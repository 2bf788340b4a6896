//! `stentor room`. The server sends a room the requests that its owners would send.

use std::collections::BTreeMap;
use stentor_entities::protocol::{Internal, rooms::Found};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::Key;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, Jid, ns};

use super::room_settings::{Change, changes, configuration, settings};
use super::{domains, server};
use crate::cli::{Failure, Terminal, table};
use crate::inputs::{Account, Domain, Person, Room, RoomValues};
use crate::range::Range;
use crate::{About, Answer, Caller, Context, ControlError, Done, Effect, Operation, Page, Role, Target};

const AFFILIATIONS: [&str; 5] = ["owner", "admin", "member", "outcast", "none"];

/// List all rooms, also hidden ones
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// List only the rooms of this domain
    #[arg(long)]
    #[schemars(description = "The domain whose rooms are listed [default: the caller's, else the first]")]
    pub host: Option<Domain>,
    /// List only the addresses that begin with this text
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// The most entries of the page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The last address of the previous page
    #[arg(skip)]
    pub after: Option<Room>,
}

/// A room in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomEntry {
    /// Its address.
    pub jid: String,
    /// Its name.
    pub name: String,
}

impl Operation for List {
    const ABOUT: About = About::new("room.list", Role::Read, Effect::Reads).level(1);
    type Output = Page<RoomEntry>;

    fn target(&self) -> Target {
        Target::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        let host = self.host.map(|host| host.0).or_else(|| caller.domain.clone());
        let host = host.unwrap_or_else(|| context.first_host());
        context.expect_served(&host)?;
        let Some(service) = context.hosts().rooms_of(&host).and_then(|service| BareJid::parse(service).ok())
        else {
            return Ok(Page::new(Vec::new(), false));
        };
        let mut set = ElementBuilder::new("query", ns::DISCO_ITEMS).open("set", ns::RESULT_SETS);
        let is_limited = self.limit.is_some();
        let range = Range::new(self.prefix, self.after.map(|after| after.to_string()), self.limit)?;
        if is_limited {
            set = set.open("max", ns::RESULT_SETS).text(&range.limit.to_string()).close();
        }
        if let Some(after) = &range.after {
            set = set.open("after", ns::RESULT_SETS).text(after).close();
        }
        let query = context.request(Key::Service(service), IqType::Get, &set.build()).await?;
        let items = query.iter().flat_map(Element::children).filter(|item| item.is("item", ns::DISCO_ITEMS));
        let entry = |item: stentor_xml::Node<'_>| {
            let name = item.attribute("name").unwrap_or_default().to_owned();
            Some(RoomEntry { jid: item.attribute("jid")?.to_owned(), name })
        };
        let mut entries: Vec<RoomEntry> = items.filter_map(entry).collect();
        let has_more = entries.last().is_some_and(|last| range.contains(&last.jid));
        entries.retain(|room| range.contains(&room.jid));
        Ok(Page::new(entries, has_more))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let rows: Vec<_> =
            page.entries.iter().map(|room| vec![room.jid.clone(), room.name.clone()]).collect();
        table(&["ROOM", "NAME"], &rows)
    }

    /// Without a domain, it asks for the rooms of each.
    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        let hosts = match (&self.host, terminal.call(&server::Status {})?) {
            (Some(host), _) => vec![host.to_string()],
            (None, status) if status.stored_domains == 0 => status.hosts,
            (None, _) => domains::all(terminal)?.into_iter().map(|it| it.domain).collect(),
        };
        let mut all = Page::new(Vec::new(), false);
        for host in hosts {
            let mut list =
                Self { host: Some(Domain(host)), prefix: self.prefix.clone(), limit: None, after: None };
            all.entries.extend(terminal.pages(&mut list, |list, last| list.after = last.jid.parse().ok())?);
        }
        terminal.output.print(&all.entries, |_| self.lines(&all))
    }
}

/// Show one room: its settings, members and occupants
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Show {
    /// The room's address, such as lounge@rooms.example.org
    pub room: Room,
}

/// One room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomDetails {
    /// Its address.
    pub jid: String,
    /// Its configuration, by the names that `room change` takes.
    pub settings: BTreeMap<String, String>,
    /// The same, with types.
    #[serde(default)]
    pub values: RoomValues,
    /// Everybody with an affiliation.
    pub people: Vec<RoomMember>,
    /// The addresses of its occupants.
    pub occupants: Vec<String>,
    /// The nickname of each occupant, by its address.
    #[serde(default)]
    pub nicknames: BTreeMap<String, String>,
}

/// A person with an affiliation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomMember {
    /// The person's address, or a domain.
    pub jid: String,
    /// The affiliation.
    pub affiliation: String,
}

impl Operation for Show {
    const ABOUT: About = About::new("room.show", Role::Read, Effect::Reads).level(1);
    type Output = RoomDetails;

    fn target(&self) -> Target {
        Target::room(&self.room)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<RoomDetails> {
        let room = self.room.0;
        expect_service(context, &room)?;
        let mut settings = settings(context, &room).await?;
        // With the password, a reader could enter the room.
        settings.retain(|name, _| name != "roomsecret" || caller.role > Role::Read);
        let mut people = Vec::new();
        for affiliation in ["owner", "admin", "member", "outcast"] {
            let query = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
            let query = query.attr("affiliation", affiliation).build();
            let answer = context.request(Key::Room(room.clone()), IqType::Get, &query).await?;
            let jid = |item: stentor_xml::Node<'_>| BareJid::parse(item.attribute("jid")?).ok();
            let affiliation = affiliation.to_owned();
            people.extend(answer.iter().flat_map(Element::children).filter_map(|item| {
                Some(RoomMember { jid: jid(item)?.to_string(), affiliation: affiliation.clone() })
            }));
        }
        let (mut occupants, mut nicknames) = (Vec::new(), BTreeMap::new());
        for role in ["moderator", "participant", "visitor"] {
            let query = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
            let query = query.attr("role", role).build();
            let answer = context.request(Key::Room(room.clone()), IqType::Get, &query).await?;
            for item in answer.iter().flat_map(Element::children) {
                let Some(jid) = item.attribute("jid").and_then(|jid| Jid::parse(jid).ok()) else { continue };
                occupants.push(jid.to_string());
                nicknames.extend(item.attribute("nick").map(|nick| (jid.to_string(), nick.to_owned())));
            }
        }
        let settings =
            settings.into_iter().map(|(name, setting)| (name, setting.values.join(", "))).collect();
        Ok(RoomDetails {
            jid: room.to_string(),
            values: RoomValues::of(&settings),
            settings,
            people,
            occupants,
            nicknames,
        })
    }

    fn lines(&self, room: &RoomDetails) -> Vec<String> {
        let mut lines = vec![format!("room: {}", room.jid), "settings:".to_owned()];
        lines.extend(room.settings.iter().map(|(name, value)| format!("  {name}={value}")));
        lines.push("people:".to_owned());
        lines.extend(room.people.iter().map(|person| format!("  {}: {}", person.jid, person.affiliation)));
        lines.push("in the room:".to_owned());
        lines.extend(room.occupants.iter().map(|occupant| match room.nicknames.get(occupant) {
            Some(nickname) => format!("  {occupant} as {nickname}"),
            None => format!("  {occupant}"),
        }));
        lines
    }
}

/// Create a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Create {
    /// The room's address
    pub room: Room,
    /// The owner's address
    #[arg(long, value_name = "JID")]
    pub owner: Account,
}

impl Operation for Create {
    const ABOUT: About = About::new("room.create", Role::Moderate, Effect::Changes).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::room(&self.room).naming(&self.owner)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        expect_service(context, &self.room)?;
        context.expect_open(self.room.domain())?;
        change(context, self.room, Found { owner: self.owner.0 }.to_element()).await
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the room is created".to_owned()]
    }
}

/// Delete a room and its history
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Destroy {
    /// The room's address
    pub room: Room,
    /// A text for the room's occupants
    #[arg(long)]
    pub reason: Option<String>,
}

impl Operation for Destroy {
    const ABOUT: About = About::new("room.destroy", Role::Moderate, Effect::Destroys).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::room(&self.room)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        let mut destroy = ElementBuilder::new("query", ns::MUC_OWNER).open("destroy", ns::MUC_OWNER);
        if let Some(reason) = self.reason {
            destroy = destroy.open("reason", ns::MUC_OWNER).text(&reason).close();
        }
        change(context, self.room, destroy.build()).await
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the room is destroyed".to_owned()]
    }
}

/// Change a person's affiliation with a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Affiliate {
    /// The room's address
    pub room: Room,
    /// The person's address, or a domain for all its users
    pub person: Person,
    /// The new affiliation
    #[arg(value_parser = AFFILIATIONS)]
    #[schemars(extend("enum" = AFFILIATIONS))]
    pub affiliation: String,
}

impl Operation for Affiliate {
    const ABOUT: About = About::new("room.affiliate", Role::Moderate, Effect::Changes).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::room(&self.room).naming(&self.person).detail(self.affiliation.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        if !AFFILIATIONS.contains(&self.affiliation.as_str()) {
            return Err(ControlError::bad_request(format!(
                "an affiliation is one of: {}",
                AFFILIATIONS.join(", ")
            )));
        }
        let item = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
        let query = item.attr("jid", self.person.as_str()).attr("affiliation", self.affiliation).build();
        change(context, self.room, query).await
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the affiliation is changed".to_owned()]
    }
}

/// Change settings of a room. `stentor room show` lists their names
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = false))]
pub struct Config {
    /// The room's address
    pub room: Room,
    /// A setting, such as membersonly=1. Write commas between several values
    #[arg(value_name = "NAME=VALUE", required = true)]
    #[serde(default)]
    pub settings: Vec<Change>,
    /// The same, with types.
    #[arg(skip)]
    #[serde(flatten)]
    #[schemars(description = "")]
    pub values: RoomValues,
}

impl Operation for Config {
    const ABOUT: About = About::new("room.config", Role::Moderate, Effect::Changes).level(1);
    type Output = Done;

    /// A value may be the room's password, so the log has only the names.
    fn target(&self) -> Target {
        let names: Vec<_> =
            changes(&self.settings, &self.values).into_iter().map(|change| change.name).collect();
        Target::room(&self.room).detail(names.join(", "))
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        expect_service(context, &self.room)?;
        let form = configuration(context, &self.room, &changes(&self.settings, &self.values)).await?;
        change(context, self.room, form).await
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the settings are changed".to_owned()]
    }
}

/// Refuses an address that is not at a room service of this server.
pub(crate) fn expect_service(context: &Context, room: &BareJid) -> Answer<()> {
    if context.hosts().has_rooms(room.domain()) {
        return Ok(());
    }
    Err(ControlError::not_found(format!("{} is no room service of this server", room.domain())))
}

async fn change(context: &Context, room: Room, payload: Element) -> Answer {
    expect_service(context, &room)?;
    context.request(Key::Room(room.0), IqType::Set, &payload).await?;
    Done::OK
}
