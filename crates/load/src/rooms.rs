//! Rooms in which all clients write, or some of them.

use std::io::Write;

use clap::Args;

use crate::check::StanzaTag;
use crate::cli::RateArgs;
use crate::element;
use crate::fanout::{FanoutChannel, FanoutGroup, SendRate};
use crate::link::ClientError;
use crate::mesh::ContactMesh;
use crate::room::TargetRoom;
use crate::run::LoadRun;
use crate::shared_options::CommonArgs;

/// Text after the stanza tag in each message, so that it is as long as a usual chat message.
const FILLER: &str = " the quick brown fox jumps over the lazy dog and then it rests for a while";

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct RoomLoadArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    #[command(flatten)]
    pace: RateArgs,
    /// Clients in each room
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    occupants: u32,
    /// Clients in each room that write [default: all]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    senders: Option<u32>,
    /// Domain of the rooms [default: rooms. and the domain]
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
}

/// The domain of a host's room service, if no other one is given.
pub(crate) fn service(named: Option<String>, domain: &str) -> String {
    named.unwrap_or_else(|| format!("rooms.{domain}"))
}

/// The room of a group of clients.
struct RoomFanout {
    service: String,
    room: TargetRoom,
    senders_max: u32,
}

impl RoomLoadArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let Self { common, pace, occupants, senders, service: named } = self;
        let senders_max = senders.unwrap_or(occupants).min(occupants);
        let senders = total_senders(common.clients, occupants, senders_max);
        let send_rate = SendRate { window: pace.window, interval: pace.interval(senders), senders };
        let service = service(named, &common.domain);
        let group = |mesh: ContactMesh| {
            let index = total_senders(mesh.first - common.first, occupants, senders_max);
            let room = TargetRoom(String::new());
            let room_fanout = RoomFanout { service: service.clone(), room, senders_max };
            FanoutGroup::new(room_fanout, mesh, send_rate, index)
        };
        let groups = ContactMesh::split(common.first, common.clients, occupants - 1).map(group).collect();
        crate::measure("rooms", &common, groups, "delivery").await
    }
}

/// The number of senders among `clients`, which fill one room after the other. The last room may not be full.
fn total_senders(clients: u32, occupants: u32, senders_max: u32) -> u32 {
    clients / occupants * senders_max + (clients % occupants).min(senders_max)
}

impl FanoutChannel for RoomFanout {
    const REACHES_SENDER: bool = true;

    fn senders(&self, clients: u32) -> u32 {
        clients.min(self.senders_max)
    }

    async fn set_up(&mut self, mesh: &mut ContactMesh, run: &LoadRun) -> Result<(), ClientError> {
        self.room = TargetRoom(format!("load-{:08x}-{}@{}", run.number, mesh.first, self.service));
        for account in mesh.accounts() {
            let mut link = run.log_in(account, Some("load")).await?;
            self.room.enter(&mut link, &format!("n{account}"), "").await?;
            mesh.links.push(link);
        }
        Ok(())
    }

    fn write(&self, stanza_tag: StanzaTag, out: &mut Vec<u8>) {
        let TargetRoom(room) = &self.room;
        let _ = write!(
            out,
            "<message type='groupchat' to='{room}' id='{stanza_tag}'><body>{stanza_tag}{FILLER}</body></message>"
        );
    }

    fn identity(text: &str) -> Option<StanzaTag> {
        if element::name(text) != "message" {
            return None;
        }
        let body = element::text(text, "body")?;
        body.strip_suffix(FILLER).and_then(StanzaTag::parse)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn senders_are_counted_in_full_rooms_and_in_the_last_one() {
        for (clients, occupants, senders_max, expected) in
            [(0, 20, 3, 0), (200, 200, 1, 1), (45, 20, 20, 45), (45, 20, 3, 9), (42, 20, 3, 8)]
        {
            let found = total_senders(clients, occupants, senders_max);
            assert_eq!(found, expected, "{clients} clients, {senders_max} of {occupants} write");
        }
    }
}
