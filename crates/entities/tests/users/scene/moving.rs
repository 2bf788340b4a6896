//! Moves of a user's slot to another member.

use super::{Scene, key};
use stentor_engine::{
    Ask, Command, Entity, Epoch, Event, FromSession, Key, MemberId, Reply, Retirement, SessionKey, TakenOver,
    ToSession,
};

impl Scene {
    /// Like [`Scene::online`], in a cluster.
    pub(crate) fn clustered(clients: &[&str]) -> Self {
        let mut scene = Self::new();
        std::sync::Arc::get_mut(&mut scene.hosts).unwrap().is_clustered = true;
        scene.come_online(clients);
        scene
    }

    /// The user is lost with its member. Its slot has long been taken over when the next event loads it.
    pub(crate) fn forgets(&mut self, jid: &str) {
        let key = key(jid);
        self.shells.remove(&key);
        self.timers.retain(|(_, owner, _)| *owner != key);
    }

    /// The entries of a room's log.
    pub(crate) fn log_of_room(&self, room: &str) -> Vec<String> {
        self.log_of(&Key::Room(super::bare(room)))
    }

    /// Loads the room, as a member does when it starts.
    pub(crate) fn wakes_room(&mut self, room: &str) {
        self.give(Key::Room(super::bare(room)), Event::Command(Ask(1), Command::Settle));
        assert_eq!(self.replies.pop(), Some(Reply::Done));
    }

    /// The room is lost with its member. The next event loads it.
    pub(crate) fn room_dies(&mut self, room: &str) {
        self.dies(&Key::Room(super::bare(room)));
    }

    /// The entity of another server is lost with its member, and so is its connection.
    pub(crate) fn domain_dies(&mut self, domain: &str) {
        let key = Key::Domain(super::bare(domain));
        self.shells.remove(&key);
        self.timers.retain(|(_, owner, _)| *owner != key);
        self.orders.clear();
    }

    /// The entity of another server moves by plan. The stanzas that it passes on arrive behind those of `meanwhile`.
    pub(crate) fn domain_moves(&mut self, domain: &str, meanwhile: impl FnOnce(&mut Self)) {
        let (key, mut outputs) = (Key::Domain(super::bare(domain)), Vec::new());
        self.shells.get_mut(&key).expect("it is loaded").retire(self.now, Retirement::Move, &mut outputs);
        self.carry_out(&key, outputs);
        let passed_on = std::mem::take(&mut self.events);
        self.domain_dies(domain);
        meanwhile(self);
        self.events = passed_on;
        self.run();
    }

    /// The owner of this account's slot dies, and another member takes over. The new owner has another clock.
    pub(crate) fn moves(&mut self, jid: &str) {
        self.becomes_anothers(jid, false);
    }

    fn becomes_anothers(&mut self, jid: &str, is_given: bool) {
        let key = key(jid);
        self.forgets(jid);
        let epoch = self.epochs.entry(key.clone()).or_insert(Epoch(1));
        *epoch = Epoch(epoch.0 + 1);
        self.now.monotonic -= 500;
        self.now.unix -= 500;
        self.give(key, Event::TakenOver(TakenOver { gathers: true, is_given, ..TakenOver::default() }));
    }

    /// Like [`Scene::is_given`]. All sessions then attach at the new owner.
    pub(crate) fn is_given_away(&mut self, jid: &str) {
        self.is_given(jid);
        self.gathered(jid);
    }

    /// The owner gives the slot to another member, together with the streams that can be resumed.
    pub(crate) fn is_given(&mut self, jid: &str) {
        let mut outputs = Vec::new();
        let shell = self.shells.get_mut(&key(jid)).expect("it is loaded");
        shell.retire(self.now, Retirement::Move, &mut outputs);
        let streams = shell.entity().streams();
        self.carry_out(&key(jid), outputs);
        self.becomes_anothers(jid, true);
        let waiting = streams.into_iter().filter(|(session, _)| session.is_none());
        for (serial, (_, stream)) in (1_000..).zip(waiting) {
            let session = SessionKey { member: MemberId(1), arbiter: 0, serial };
            let lost = FromSession::Detached { attachment: stream.attachment, resumable: true };
            self.give(key(jid), Event::Session(session, FromSession::Attach(Box::new(stream))));
            self.give(key(jid), Event::Session(session, lost));
        }
    }

    /// The client's session is asked to attach, and does so.
    pub(crate) fn attaches(&mut self, client: &str) {
        let client = self.clients.get_mut(client).unwrap();
        let told = client.told(ToSession::Reattach).expect("it is attached");
        let (key, session) = (client.key.clone(), client.session);
        self.give(key, Event::Session(session, told));
    }

    /// The member that accepted the clients' connections dies.
    pub(crate) fn member_goes(&mut self, jid: &str) {
        self.give(key(jid), Event::MemberGone { member: MemberId(1), gave: false });
    }

    /// The member that gave the slot away dies.
    pub(crate) fn giver_is_lost(&mut self, jid: &str) {
        self.give(key(jid), Event::MemberGone { member: MemberId(9), gave: true });
    }

    /// Every member has reported that its sessions have attached.
    pub(crate) fn gathered(&mut self, jid: &str) {
        self.give(key(jid), Event::Gathered);
    }

    /// The server stops normally and starts again. Its connections are lost.
    pub(crate) fn restarts_as_planned(&mut self) {
        for client in self.clients.keys().cloned().collect::<Vec<_>>() {
            if self.clients.get(&client).is_some_and(|client| client.attachment.is_some()) {
                self.drops(&client);
            }
        }
        for key in self.shells.keys().cloned().collect::<Vec<_>>() {
            let mut out = Vec::new();
            self.shells.get_mut(&key).unwrap().retire(self.now, Retirement::Stop, &mut out);
            self.carry_out(&key, out);
        }
        self.run();
        self.restarts();
    }

    /// The connection is lost, and the server has not noticed.
    pub(crate) fn vanishes(&mut self, client: &str) {
        let client = self.clients.get_mut(client).unwrap();
        client.attachment = None;
        client.session.serial = 0;
    }
}
