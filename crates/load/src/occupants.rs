//! Clients that join rooms and stay idle. This measures the cost of an occupant.

use clap::Args;

use crate::link::{ClientError, ClientLink};
use crate::mesh::ContactMesh;
use crate::room::TargetRoom;
use crate::rooms;
use crate::run::{ClientGroup, LoadRun, stay_connected};
use crate::shared_options::CommonArgs;
use crate::stats::RunStats;

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct OccupantLoadArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Clients in each room
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    occupants: u32,
    /// Rooms that each client enters
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    rooms: u32,
    /// Domain of the rooms [default: rooms. and the domain]
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
}

/// A group of clients that are in the same rooms.
struct IdleOccupants {
    service: String,
    rooms: u32,
    mesh: ContactMesh,
}

impl OccupantLoadArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let Self { common, occupants, rooms, service } = self;
        let service = rooms::service(service, &common.domain);
        let group = |mesh| IdleOccupants { service: service.clone(), rooms, mesh };
        let groups = ContactMesh::split(common.first, common.clients, occupants - 1).map(group).collect();
        crate::measure("occupants", &common, groups, "occupant").await
    }
}

impl ClientGroup for IdleOccupants {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        for account in self.mesh.accounts() {
            self.mesh.links.push(run.log_in(account, Some("load")).await?);
        }
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        for number in 0..self.rooms {
            let room = format!("load-{:08x}-{}-{number}@{}", run.number, self.mesh.first, self.service);
            let room = TargetRoom(room);
            for (account, link) in self.mesh.accounts().zip(&mut self.mesh.links) {
                room.enter(link, &format!("n{account}"), "").await?;
                RunStats::add(&run.stats.received, 1);
            }
        }
        stay_connected(&mut self.mesh.links, run).await;
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.mesh.links
    }
}
