//! Runs a room alone: its stanzas are returned to the test, and are not delivered.

use super::Scenario;
use stentor_engine::{
    Collection, EntityEvent, EntityKey, Epoch, Now, OutgoingEffect, Precondition, RetireReason, Shell,
    ShellOutput, StoreWrite, WriteBatch, WriteSet,
};
use stentor_entity_core::AnyEntity;
use stentor_xmpp::{Jid, Stanza};

impl Scenario {
    /// Adds this many occupants to a room: `person0001@a.example/x` and so on, with the same names as nicknames.
    pub fn fills_room(&mut self, room: &str, count: usize) {
        self.room_dies(room);
        let put = |number: usize| StoreWrite::Put {
            collection: Collection("occupants"),
            key: format!("person{number:04}@a.example/x").into(),
            value: format!(
                r#"{{"v":1,"nick":"person{number:04}","role":"participant","presence":"<presence/>"}}"#
            )
            .into(),
            expect: Precondition::Any,
        };
        let owner = EntityKey::Room(super::bare(room));
        self.batches += 1;
        let writes = (1..=count).map(put).collect();
        let set =
            WriteSet { owner, epoch: Epoch(1), ticket: 1, writes, offer_role: None, is_background: false };
        assert!(self.memory.commit(&WriteBatch { number: self.batches, sets: vec![set] }).is_empty());
        // Loads the room, and ends its wait for responses from these occupants.
        self.run_isolated(room, |shell, now, out| shell.handle(now, EntityEvent::Timer(1), out));
    }

    /// Passes a stanza to the room. Returns the stanzas that it sends, in order.
    pub fn send_to_room(&mut self, room: &str, xml: &str) -> Vec<Stanza> {
        let event = EntityEvent::Relay(Stanza::parse(xml).unwrap());
        self.run_isolated(room, |shell, now, out| shell.handle(now, event, out))
    }

    /// Makes a timer of the room expire. Returns the stanzas that the room sends.
    pub fn room_timer_expires(&mut self, room: &str, token: u64) -> Vec<Stanza> {
        self.run_isolated(room, |shell, now, out| shell.handle(now, EntityEvent::Timer(token), out))
    }

    /// Makes the room prepare for its move to another member. Returns the stanzas that it still sends.
    pub fn room_retires(&mut self, room: &str) -> Vec<Stanza> {
        self.run_isolated(room, |shell, now, out| shell.retire(now, RetireReason::Move, out))
    }

    fn run_isolated(
        &mut self,
        room: &str,
        act: impl FnOnce(&mut Shell<AnyEntity>, Now, &mut Vec<ShellOutput>),
    ) -> Vec<Stanza> {
        let key = EntityKey::Room(super::bare(room));
        let mut out = Vec::new();
        let hosts = self.hosts.clone();
        let new = |out: &mut Vec<ShellOutput>| Shell::new(key.clone(), Epoch(1), &hosts, out);
        let shell = self.shells.entry(key.clone()).or_insert_with(|| new(&mut out));
        act(shell, self.now, &mut out);
        let mut stanzas = Vec::new();
        while !out.is_empty() {
            for output in std::mem::take(&mut out) {
                match output {
                    ShellOutput::Load(queries) => {
                        let rows = queries.iter().map(|query| self.memory.query(&key, query)).collect();
                        shell.on_loaded(self.now, rows, &mut out);
                    }
                    ShellOutput::Write(set) => {
                        let ticket = set.ticket;
                        self.batches += 1;
                        let refused =
                            self.memory.commit(&WriteBatch { number: self.batches, sets: vec![set] });
                        assert!(refused.is_empty(), "{refused:?}");
                        shell.on_committed(ticket, &mut out);
                    }
                    ShellOutput::Send(OutgoingEffect::Event(_, EntityEvent::Relay(stanza))) => {
                        stanzas.push(stanza)
                    }
                    ShellOutput::Send(OutgoingEffect::Broadcast(broadcast)) => stanzas.extend(broadcast),
                    ShellOutput::Send(_) | ShellOutput::Timer(..) => {}
                }
            }
        }
        stanzas
    }

    /// A client enters a large room, and responds to the ping after each batch of the list. Returns the batches and
    /// the last stanzas. Other occupants get stanzas as well.
    pub fn enters_large_room(&mut self, room: &str, client: &str, join: &str) -> Vec<Vec<Stanza>> {
        let is_for_client = |stanza: &Stanza| stanza.to().map(Jid::as_str) == Some(client);
        let mut batches = vec![self.send_to_room(room, join)];
        loop {
            let last = batches.last_mut().expect("there is one");
            let ping = last.pop_if(|stanza| stanza.has_child("ping", "urn:xmpp:ping"));
            let Some(ping) = ping.filter(is_for_client) else { return batches };
            let id = ping.id().expect("an id").to_owned();
            batches.push(
                self.send_to_room(
                    room,
                    &format!("<iq type='result' id='{id}' from='{client}' to='{room}'/>"),
                ),
            );
        }
    }
}
