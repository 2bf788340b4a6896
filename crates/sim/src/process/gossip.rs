//! The gossip of a process. It is the server's own, over datagrams that the network may lose.

use super::{SimProcess, info};
use crate::context::SimContext;
use core::time::Duration;
use stentor_cluster::{Gossip, GossipConfig, GossipEvent, GossipKeys, GossipOutput};
use stentor_engine::ClusterMemberId;

impl SimProcess {
    /// Starts gossip, because the process has become a member.
    pub(super) fn join_gossip(&mut self, now: u64, member: ClusterMemberId, sim: &mut SimContext) {
        sim.members.insert(member, self.process_id);
        let mut seed = [0; 32];
        seed.fill_with(|| sim.random.next() as u8);
        let keys = GossipKeys::new(&[[7; 32].into()]).expect("one key is neither none nor too many");
        let config =
            GossipConfig { member, address: info(self.process_id.index).gossip, cluster: "c".into(), keys };
        self.gossip = Some(Gossip::new(config, seed, Duration::from_millis(now)));
    }

    /// When gossip has something to do next.
    pub(super) fn gossip_deadline(&self) -> Option<u64> {
        // Rounded up to whole milliseconds, so that it is not too early.
        self.gossip.as_ref().map(|gossip| gossip.next_deadline().as_nanos().div_ceil(1_000_000) as u64)
    }

    /// Calls `run` with the gossip state, and executes its outputs.
    pub(super) fn gossip(
        &mut self,
        now: u64,
        sim: &mut SimContext,
        run: impl FnOnce(&mut Gossip, Duration, &mut Vec<GossipOutput>),
    ) {
        let Some(gossip) = &mut self.gossip else { return };
        let refused = |gossip: &Gossip| gossip.rejections().values().sum::<u64>();
        let before = refused(gossip);
        let mut outputs = Vec::new();
        run(gossip, Duration::from_millis(now), &mut outputs);
        sim.coverage.gossip_refused += refused(gossip) - before;
        for output in outputs {
            match output {
                GossipOutput::Send { to, datagram } => sim.send_datagram(usize::from(to.port()), datagram),
                GossipOutput::SendOnLink(member, message) => {
                    if self.links.is_up(member) {
                        sim.coverage.views += 1;
                        self.links.send_peer_message(member, message);
                    }
                }
                GossipOutput::Event(event) => self.handle_gossip_event(now, event, sim),
            }
        }
    }

    fn handle_gossip_event(&mut self, now: u64, event: GossipEvent, sim: &mut SimContext) {
        sim.trace(|| format!("hears {event:?}"));
        let is_alive =
            |member| sim.members.get(&member).is_some_and(|process_id| sim.network.is_alive(*process_id));
        match event {
            GossipEvent::Suspected(member) => {
                let is_wrong = is_alive(member);
                sim.coverage.deaths += u64::from(!is_wrong);
                sim.coverage.wrong_deaths += u64::from(is_wrong);
                self.suspected.insert(member);
            }
            GossipEvent::Down(member) => {
                sim.coverage.given_up += 1;
                self.suspected.insert(member);
            }
            GossipEvent::Up(member) => {
                sim.coverage.returns += u64::from(self.suspected.remove(&member));
            }
            GossipEvent::NewerTable { .. } => sim.coverage.newer += 1,
        }
        if let (Some(coordinator), Some(hint)) = (&mut self.coordinator, event.hint()) {
            coordinator.on_hint(now, hint);
        }
    }
}
