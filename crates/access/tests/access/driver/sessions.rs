//! The clients of local accounts. All use stream management and carbons, and acknowledge each stanza at once.

use super::Driver;
use super::peers::app_server;
use crate::cast::{Device, Node, Room};
use crate::channels::Output;
use stentor_engine::{EntityCommand, EntityKey, Slot};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{DeviceLogin, RecordBoundResource};
use stentor_store::{OwnerList, PreloadReason};
use stentor_xmpp::Stanza;

const PRESENCE: &str = "<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='checker' ver='unverified'/></presence>";

/// A client's stream. The client keeps it after the server has ended it, and tries to resume it.
#[derive(Debug)]
pub(super) struct Stream {
    jid: String,
    is_connected: bool,
    /// The number of stanzas that the client has got.
    received: u32,
}

impl Driver {
    pub(crate) fn is_connected(&self, device: Device) -> bool {
        self.streams.get(&device).is_some_and(|stream| stream.is_connected)
    }

    /// Resumes the device's stream, or else logs in.
    pub(super) fn connect(&mut self, device: Device) {
        if self.resume(device) {
            self.outputs.push(Output::Resumed(device));
            return;
        }
        let jid = device.jid();
        self.scenario.connects(&jid);
        if self.scenario.clients.get_mut(&jid).unwrap().attachment.is_none() {
            self.outcome.is_refused = true;
            return;
        }
        self.scenario.enables_sm(&jid, true);
        self.record_device(device);
        self.scenario.sends(&jid, "<iq type='set' id='carbons'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
        self.scenario.sends(&jid, "<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>");
        if device.is_phone {
            self.scenario.sends(&jid, &push_registration(device));
            self.scenario.sends(&jid, &app_server_registration());
        }
        self.scenario.sends(&jid, PRESENCE);
        self.streams.insert(device, Stream { jid, is_connected: true, received: 0 });
    }

    /// Tells the account which installation has logged in, as a session does.
    fn record_device(&mut self, device: Device) {
        let id = device.resource().to_owned();
        let login = DeviceLogin {
            id: id.clone(),
            software: None,
            device: None,
            resource: None,
            tag: None,
            used: None,
            forgets: false,
            token: None,
            mechanism: None,
            credential: None,
        };
        self.operator_request(device.person, login.to_iq());
        self.operator_request(device.person, RecordBoundResource { resource: id.clone(), id }.to_iq());
    }

    fn resume(&mut self, device: Device) -> bool {
        let Some(mut stream) = self.streams.remove(&device) else { return false };
        self.scenario.resumes(&stream.jid, stream.received);
        stream.is_connected = self.scenario.clients.get_mut(&stream.jid).unwrap().attachment.is_some();
        if !stream.is_connected {
            return false;
        }
        self.streams.insert(device, stream);
        true
    }

    pub(super) fn disconnect(&mut self, device: Device) {
        let stream = self.streams.remove(&device).unwrap();
        self.scenario.closes(&stream.jid);
    }

    pub(super) fn suspend_stream(&mut self, device: Device) {
        let stream = self.streams.get_mut(&device).unwrap();
        stream.is_connected = false;
        self.scenario.loses_connection(&stream.jid);
    }

    /// After a planned restart, the clients that were connected resume their streams.
    pub(super) fn restart(&mut self, is_crash: bool) {
        let connected: Vec<Device> = Device::local().filter(|device| self.is_connected(*device)).collect();
        if !is_crash {
            self.scenario.restarts_as_planned();
        }
        for stream in self.streams.values_mut() {
            stream.is_connected = false;
            self.scenario.vanishes(&stream.jid);
        }
        self.scenario.peer_commands.clear();
        self.peer_counts.clear();
        self.scenario.crashes();
        self.connect_component();
        self.preload_resting();
        if !is_crash {
            for device in connected {
                self.resume(device);
            }
        }
        // A room learns that its occupants are gone when it is loaded.
        self.wake(Room::ALL.map(Room::jid));
    }

    /// Loads the entities with stored streams, timers or pending notifications, as the runtime does at its start.
    fn preload_resting(&mut self) {
        let list = OwnerList::InSlots(PreloadReason::Resting, Slot::all().collect());
        for entry in self.scenario.memory.index_entries(&list, None, usize::MAX) {
            let key = EntityKey::from_parts(entry.owner.kind, &entry.owner.address).unwrap();
            self.scenario.command_entity(key, EntityCommand::Flush);
        }
    }

    /// Reads and acknowledges the stanzas of all clients. Returns true if there were any.
    pub(super) fn read_streams(&mut self) -> bool {
        let mut has_read = false;
        for (device, stream) in self.streams.iter_mut().filter(|(_, stream)| stream.is_connected) {
            let lines = self.scenario.take(&stream.jid);
            if lines.is_empty() {
                continue;
            }
            has_read = true;
            let mut responses = Vec::new();
            for xml in lines.into_iter().filter(|line| line.starts_with('<')) {
                stream.received += 1;
                responses.extend(capabilities_response(&xml));
                self.outputs.push(Output::Stanza { to: *device, xml });
            }
            let client = self.scenario.clients.get_mut(&stream.jid).unwrap();
            if client.is_closed {
                client.attachment = None;
                stream.is_connected = false;
                continue;
            }
            self.scenario.flushes(&stream.jid, u64::MAX);
            self.scenario.acks(&stream.jid, stream.received);
            for response in responses {
                self.scenario.sends(&stream.jid, &response);
            }
        }
        has_read
    }
}

fn push_registration(device: Device) -> String {
    format!(
        "<iq type='set' id='push'><enable xmlns='urn:xmpp:push:0' jid='{}' node='n'>\
         <x xmlns='jabber:x:data' type='submit'><field var='app'><value>app</value></field>\
         <field var='badge'><value>true</value></field>\
         <field var='device_id'><value>{}</value></field></x></enable></iq>",
        device.person.domain().name(),
        device.person.name()
    )
}

fn app_server_registration() -> String {
    format!(
        "<iq type='set' id='app-server'><enable xmlns='urn:xmpp:push:0' jid='{}' node='n'/></iq>",
        app_server()
    )
}

/// Responds to the server's question for a client's features. All clients want notifications of the personal nodes.
fn capabilities_response(xml: &str) -> Option<String> {
    if !xml.starts_with("<iq ") || !xml.contains("node='checker#") {
        return None;
    }
    let request = Stanza::parse(xml).unwrap();
    Some(format!(
        "<iq type='result' id='{}'><query xmlns='http://jabber.org/protocol/disco#info'>\
         <feature var='{}+notify'/></query></iq>",
        request.id()?,
        Node::PERSONAL
    ))
}
