//! Moves of a user's slot to another member.

use super::{Scenario, key};
use stentor_engine::{
    ClusterMemberId, CommandReply, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, FromSession,
    RequestId, RetireReason, SessionKey, StreamEnd, TakeoverState, ToSession,
};

impl Scenario {
    /// Creates a scenario in a cluster, with these clients online as in [`Scenario::online`].
    pub fn clustered(clients: &[&str]) -> Self {
        let mut scenario = Self::new();
        std::sync::Arc::get_mut(&mut scenario.hosts).unwrap().is_clustered = true;
        scenario.come_online(clients);
        scenario
    }

    /// The user is lost with its member. Its slot has long been taken over when the next event loads it.
    pub fn forgets(&mut self, jid: &str) {
        let key = key(jid);
        self.shells.remove(&key);
        self.timers.retain(|(_, owner, _)| *owner != key);
        if let Some(results) = &mut self.held_results {
            results.retain(|(owner, _)| *owner != key);
        }
    }

    /// The entries of a room's log.
    pub fn log_of_room(&self, room: &str) -> Vec<String> {
        self.log_of(&EntityKey::Room(super::bare(room)))
    }

    /// Loads the room, as a member does when it starts.
    pub fn wakes_room(&mut self, room: &str) {
        self.dispatch(
            EntityKey::Room(super::bare(room)),
            EntityEvent::Command(RequestId(1), EntityCommand::Flush),
        );
        assert_eq!(self.replies.pop(), Some(CommandReply::Done));
    }

    /// The room is lost with its member. The next event loads it.
    pub fn room_dies(&mut self, room: &str) {
        self.dies(&EntityKey::Room(super::bare(room)));
    }

    /// The entity of another server is lost with its member, and so is its connection.
    pub fn domain_dies(&mut self, domain: &str) {
        let key = EntityKey::Domain(super::bare(domain));
        self.shells.remove(&key);
        self.timers.retain(|(_, owner, _)| *owner != key);
        self.peer_commands.clear();
    }

    /// The entity of a remote server moves as planned. The stanzas that it passes on arrive after those of `meanwhile`.
    pub fn domain_moves(&mut self, domain: &str, meanwhile: impl FnOnce(&mut Self)) {
        let key = EntityKey::Domain(super::bare(domain));
        let mut outputs = Vec::new();
        self.shells.get_mut(&key).expect("it is loaded").retire(self.now, RetireReason::Move, &mut outputs);
        self.apply_outputs(&key, outputs);
        let passed_on = std::mem::take(&mut self.events);
        self.domain_dies(domain);
        meanwhile(self);
        self.events = passed_on;
        self.run();
    }

    /// The owner of this account's slot dies, and another member takes over. The new owner has another clock.
    pub fn moves(&mut self, jid: &str) {
        self.changes_owner(jid, false);
    }

    fn changes_owner(&mut self, jid: &str, is_graceful: bool) {
        let key = key(jid);
        self.forgets(jid);
        let epoch = self.epochs.entry(key.clone()).or_insert(Epoch(1));
        *epoch = Epoch(epoch.0 + 1);
        self.now.monotonic -= 500;
        self.now.unix -= 500;
        self.dispatch(
            key,
            EntityEvent::TakenOver(TakeoverState {
                awaits_reattach: true,
                is_graceful,
                ..TakeoverState::default()
            }),
        );
    }

    /// Hands the slot over with [`Scenario::hands_over`]. All sessions then attach at the new owner.
    pub fn hands_over_and_attaches(&mut self, jid: &str) {
        self.hands_over(jid);
        self.gathered(jid);
    }

    /// The owner gives the slot to another member, together with the streams that can be resumed.
    pub fn hands_over(&mut self, jid: &str) {
        let mut outputs = Vec::new();
        let shell = self.shells.get_mut(&key(jid)).expect("it is loaded");
        shell.retire(self.now, RetireReason::Move, &mut outputs);
        let streams = shell.entity().streams();
        self.apply_outputs(&key(jid), outputs);
        self.changes_owner(jid, true);
        let waiting = streams.into_iter().filter(|(session, _)| session.is_none());
        for (serial, (_, stream)) in (1_000..).zip(waiting) {
            let session = SessionKey { member: ClusterMemberId(1), arbiter: 0, serial };
            let lost = FromSession::Detached { attachment: stream.attachment, end: StreamEnd::Lost };
            self.dispatch(key(jid), EntityEvent::Session(session, FromSession::Attach(Box::new(stream))));
            self.dispatch(key(jid), EntityEvent::Session(session, lost));
        }
    }

    /// The client's session is asked to attach, and does so.
    pub fn attaches(&mut self, client: &str) {
        let client = self.clients.get_mut(client).unwrap();
        let attach = client.handle(ToSession::Reattach, self.now.unix).expect("it is attached");
        let key = client.key.clone();
        let session = client.session;
        self.dispatch(key, EntityEvent::Session(session, attach));
    }

    /// The member that accepted the clients' connections dies.
    pub fn member_dies(&mut self, jid: &str) {
        self.dispatch(
            key(jid),
            EntityEvent::MemberLost { member: ClusterMemberId(1), was_previous_owner: false },
        );
    }

    /// The member that gave the slot away dies.
    pub fn previous_owner_dies(&mut self, jid: &str) {
        self.dispatch(
            key(jid),
            EntityEvent::MemberLost { member: ClusterMemberId(9), was_previous_owner: true },
        );
    }

    /// Every member has reported that its sessions have attached.
    pub fn gathered(&mut self, jid: &str) {
        self.dispatch(key(jid), EntityEvent::ReattachComplete { has_missed_members: false });
    }

    /// The new owner stops waiting for a member that it cannot reach.
    pub fn gathered_without_a_member(&mut self, jid: &str) {
        self.dispatch(key(jid), EntityEvent::ReattachComplete { has_missed_members: true });
    }

    /// The server stops normally and starts again. Its connections are lost.
    pub fn restarts_as_planned(&mut self) {
        self.stops_as_planned();
        self.restarts();
    }

    /// The server stops normally. [`Self::restarts`] has to follow.
    pub fn stops_as_planned(&mut self) {
        for client in self.clients.keys().cloned().collect::<Vec<_>>() {
            if self.clients.get(&client).is_some_and(|client| client.attachment.is_some()) {
                self.loses_connection(&client);
            }
        }
        for key in self.shells.keys().cloned().collect::<Vec<_>>() {
            let mut out = Vec::new();
            self.shells.get_mut(&key).unwrap().retire(self.now, RetireReason::Stop, &mut out);
            self.apply_outputs(&key, out);
        }
        self.run();
    }

    /// The connection is lost, and the server has not noticed.
    pub fn vanishes(&mut self, client: &str) {
        let client = self.clients.get_mut(client).unwrap();
        client.attachment = None;
        client.session.serial = 0;
    }
}
