//! `stentor room`

use clap::Subcommand;
use stentor_xmpp::BareJid;

use super::accounts::{done, unexpected};
use super::arguments::{account, domain};
use super::output::{Failure, Output, table};
use crate::control::{ControlClient, ControlRequest, ControlResponse, RoomAction, RoomDetails, RoomEntry};

/// `stentor room`
#[derive(Debug, Subcommand)]
pub enum RoomCommand {
    /// List all rooms, also hidden ones
    List {
        /// List only the rooms of this domain
        #[arg(long, value_parser = domain)]
        host: Option<String>,
    },
    /// Show one room: its settings, members and occupants
    Show {
        /// The room's address, such as lounge@rooms.example.org
        #[arg(value_parser = account)]
        room: BareJid,
    },
    /// Create a room
    Create {
        /// The room's address
        #[arg(value_parser = account)]
        room: BareJid,
        /// The owner's address
        #[arg(long, value_parser = account, value_name = "JID")]
        owner: BareJid,
    },
    /// Delete a room and its history
    Destroy {
        /// The room's address
        #[arg(value_parser = account)]
        room: BareJid,
        /// A text for the room's occupants
        #[arg(long)]
        reason: Option<String>,
    },
    /// Change a person's affiliation with a room
    Affiliate {
        /// The room's address
        #[arg(value_parser = account)]
        room: BareJid,
        /// The person's address, or a domain for all its users
        #[arg(value_parser = person)]
        person: BareJid,
        /// The new affiliation
        #[arg(value_parser = ["owner", "admin", "member", "outcast", "none"])]
        affiliation: String,
    },
    /// Change settings of a room. `stentor room show` lists their names
    Config {
        /// The room's address
        #[arg(value_parser = account)]
        room: BareJid,
        /// A setting, such as membersonly=1. Write commas between several values
        #[arg(value_name = "NAME=VALUE", required = true, value_parser = setting)]
        settings: Vec<(String, String)>,
    },
}

fn person(text: &str) -> Result<BareJid, String> {
    if text.contains('@') {
        return account(text);
    }
    BareJid::parse(&domain(text)?).map_err(|error| error.to_string())
}

fn setting(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("write a setting as NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

pub(super) fn run(command: RoomCommand, client: &mut ControlClient, output: &Output) -> Result<(), Failure> {
    let (room, action, text) = match command {
        RoomCommand::List { host } => return list(client, host, output),
        RoomCommand::Show { room } => return show(client, room, output),
        RoomCommand::Create { room, owner } => (room, RoomAction::Create { owner }, "the room is created"),
        RoomCommand::Destroy { room, reason } => {
            (room, RoomAction::Destroy { reason }, "the room is destroyed")
        }
        RoomCommand::Affiliate { room, person, affiliation } => {
            (room, RoomAction::Affiliate { person, affiliation }, "the affiliation is changed")
        }
        RoomCommand::Config { room, settings } => {
            (room, RoomAction::Configure { settings }, "the settings are changed")
        }
    };
    done(client, &ControlRequest::Room { room, action }, text, output)
}

fn list(client: &mut ControlClient, host: Option<String>, output: &Output) -> Result<(), Failure> {
    let hosts = match (host, client.ask(&ControlRequest::Status)?) {
        (Some(host), _) => vec![host],
        (None, ControlResponse::Status(status)) if status.stored_domains == 0 => status.hosts,
        (None, ControlResponse::Status(_)) => {
            super::domains::all(client)?.into_iter().map(|it| it.domain).collect()
        }
        (None, other) => return Err(unexpected(&other)),
    };
    let mut rooms: Vec<RoomEntry> = Vec::new();
    for host in hosts {
        let mut after = None;
        loop {
            match client.ask(&ControlRequest::RoomList { host: host.clone(), after })? {
                ControlResponse::Rooms(page) => {
                    after = page.entries.last().map(|room| room.jid.clone());
                    rooms.extend(page.entries);
                    if !page.has_more || after.is_none() {
                        break;
                    }
                }
                other => return Err(unexpected(&other)),
            }
        }
    }
    output.print(&rooms, |rooms| {
        let rows: Vec<_> = rooms.iter().map(|room| vec![room.jid.to_string(), room.name.clone()]).collect();
        table(&["ROOM", "NAME"], &rows)
    })
}

fn show(client: &mut ControlClient, room: BareJid, output: &Output) -> Result<(), Failure> {
    match client.ask(&ControlRequest::Room { room, action: RoomAction::Show })? {
        ControlResponse::Room(room) => output.print(&room, show_room),
        other => Err(unexpected(&other)),
    }
}

fn show_room(room: &RoomDetails) -> Vec<String> {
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
