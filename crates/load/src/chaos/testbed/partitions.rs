//! The proxies behind `scripts/cluster partition`: the testbed's network, for a cluster that is run by hand.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use super::network::{ConnectionInitiator, NetworkEndpoint, NetworkRule, ProxyNetwork, ProxyRoute, fixed};
use crate::chaos::history::{RunClock, pause};

/// Member I listens at 127.0.0.I, and its proxies at 127.0.1.I.
const MEMBERS: std::ops::RangeInclusive<u8> = 1..=254;

#[derive(Debug, clap::Args)]
pub(crate) struct PartitionProxyArgs {
    /// Has a folder for each member, with the file `pid`. The file `partition` lists the members that are cut off, and
    /// is copied to `partition.applied`. The program ends when that file is deleted
    folder: PathBuf,
    link_port: u16,
    gossip_port: u16,
}

impl PartitionProxyArgs {
    pub(crate) fn run(&self) -> Result<bool, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime
            .and_then(|runtime| runtime.block_on(self.follow()))
            .map(|()| true)
            .map_err(|error| error.to_string())
    }

    async fn follow(&self) -> io::Result<()> {
        let network = ProxyNetwork::start(RunClock::start())?;
        let mut members = 0;
        let mut applied = None;
        while let Ok(text) = std::fs::read_to_string(self.folder.join("partition")) {
            while MEMBERS.contains(&(members + 1)) && self.folder.join((members + 1).to_string()).exists() {
                members += 1;
                self.relay(&network, members)?;
                applied = None;
            }
            if applied.as_ref() != Some(&text) {
                let side: Vec<usize> = text.split_whitespace().filter_map(|word| word.parse().ok()).collect();
                network.set_rules(0, NetworkRule::partition(&side, members.into()));
                std::fs::write(self.folder.join("partition.applied"), &text)?;
                applied = Some(text);
            }
            pause(100).await;
        }
        Ok(())
    }

    fn relay(&self, network: &ProxyNetwork, member: u8) -> io::Result<()> {
        let address = |net, member, port| SocketAddr::from(([127, 0, net, member], port));
        let pid_files = MEMBERS.map(|member| self.folder.join(format!("{member}/pid"))).collect();
        let from = ConnectionInitiator::Member(Arc::new(pid_files));
        let addresses = fixed(vec![address(0, member, self.link_port)]);
        network.relay(
            address(1, member, self.link_port),
            ProxyRoute { from, to: NetworkEndpoint::Member(member.into()), addresses },
        )?;
        let gossips = MEMBERS.map(|member| address(0, member, self.gossip_port)).collect();
        network.relay_gossip(address(1, member, self.gossip_port), member.into(), gossips)
    }
}
