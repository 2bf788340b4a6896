//! Runs a room alone: its stanzas are returned to the test, and are not delivered.

use super::Scene;
use stentor_engine::{
    Batch, Collection, Epoch, Event, Expect, Key, Now, Output, Retirement, Sent, Shell, Write, WriteSet,
};
use stentor_entities::Resident;
use stentor_xmpp::{Jid, Stanza};

impl Scene {
    /// Adds this many occupants to a room: `person0001@a.example/x` and so on, with the same names as nicknames.
    pub(crate) fn fills_room(&mut self, room: &str, count: usize) {
        self.room_dies(room);
        let put = |number: usize| Write::Put {
            collection: Collection("occupants"),
            key: format!("person{number:04}@a.example/x").into(),
            value: format!(
                r#"{{"v":1,"nick":"person{number:04}","role":"participant","presence":"<presence/>"}}"#
            )
            .into(),
            expect: Expect::Any,
        };
        let owner = Key::Room(super::bare(room));
        self.batches += 1;
        let writes = (1..=count).map(put).collect();
        let set = WriteSet { owner, epoch: Epoch(1), ticket: 1, writes, tie: None };
        assert!(self.memory.commit(&Batch { number: self.batches, sets: vec![set] }).is_empty());
        // Loads the room, and ends its wait for answers from these occupants.
        self.alone(room, |shell, now, out| shell.handle(now, Event::Timer(1), out));
    }

    /// Passes a stanza to the room. Returns the stanzas that it sends, in order.
    pub(crate) fn tells_room(&mut self, room: &str, xml: &str) -> Vec<Stanza> {
        let event = Event::Relay(Stanza::parse(xml).unwrap());
        self.alone(room, |shell, now, out| shell.handle(now, event, out))
    }

    /// Makes a timer of the room expire. Returns the stanzas that the room sends.
    pub(crate) fn room_timer_expires(&mut self, room: &str, token: u64) -> Vec<Stanza> {
        self.alone(room, |shell, now, out| shell.handle(now, Event::Timer(token), out))
    }

    /// Makes the room prepare for its move to another member. Returns the stanzas that it still sends.
    pub(crate) fn room_retires(&mut self, room: &str) -> Vec<Stanza> {
        self.alone(room, |shell, now, out| shell.retire(now, Retirement::Move, out))
    }

    fn alone(
        &mut self,
        room: &str,
        act: impl FnOnce(&mut Shell<Resident>, Now, &mut Vec<Output>),
    ) -> Vec<Stanza> {
        let key = Key::Room(super::bare(room));
        let mut out = Vec::new();
        let hosts = self.hosts.clone();
        let new = |out: &mut Vec<Output>| Shell::new(key.clone(), Epoch(1), &hosts, out);
        let shell = self.shells.entry(key.clone()).or_insert_with(|| new(&mut out));
        act(shell, self.now, &mut out);
        let mut sent = Vec::new();
        while !out.is_empty() {
            for output in std::mem::take(&mut out) {
                match output {
                    Output::Load(queries) => {
                        let rows = queries.iter().map(|query| self.memory.query(&key, query)).collect();
                        shell.loaded(self.now, rows, &mut out);
                    }
                    Output::Write(set) => {
                        let ticket = set.ticket;
                        self.batches += 1;
                        let refused = self.memory.commit(&Batch { number: self.batches, sets: vec![set] });
                        assert!(refused.is_empty(), "{refused:?}");
                        shell.committed(ticket, &mut out);
                    }
                    Output::Sent(Sent::Event(_, Event::Relay(stanza))) => sent.push(stanza),
                    Output::Sent(Sent::Broadcast(broadcast)) => sent.extend(broadcast),
                    Output::Sent(_) | Output::Timer(..) => {}
                }
            }
        }
        sent
    }

    /// A client enters a large room, and answers the ping after each portion of the list. Returns the portions and
    /// the last stanzas. Other occupants get stanzas as well.
    pub(crate) fn enters_large_room(&mut self, room: &str, client: &str, join: &str) -> Vec<Vec<Stanza>> {
        let is_its = |stanza: &Stanza| stanza.to().map(Jid::as_str) == Some(client);
        let mut portions = vec![self.tells_room(room, join)];
        loop {
            let last = portions.last_mut().expect("there is one");
            let ping = last.pop_if(|stanza| stanza.has_child("ping", "urn:xmpp:ping"));
            let Some(ping) = ping.filter(is_its) else { return portions };
            let id = ping.id().expect("an id").to_owned();
            portions.push(
                self.tells_room(room, &format!("<iq type='result' id='{id}' from='{client}' to='{room}'/>")),
            );
        }
    }
}
