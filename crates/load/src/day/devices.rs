//! The devices of a mesh: their connections, and what they do when a stanza arrives.

use std::sync::Arc;
use std::time::Instant;

use super::ledger::{DeviceSet, MessageLedger};
use super::{DayPlan, stanzas};
use crate::element;
use crate::link::{ClientError, ClientLink};
use crate::random::SplitMix64;
use crate::resume::SuspendedClientStream;
use crate::room::has_status;
use crate::run::{LoadRun, progress};
use crate::stats::RunStats;

/// A phone or a laptop. Its state outlives its connections.
#[derive(Default)]
pub(super) struct Device {
    pub(super) account: u32,
    /// The bare JID of the account, escaped.
    pub(super) bare_jid: String,
    /// The full JID of its connection. `None` while it has none.
    pub(super) connected_as: Option<String>,
    /// The stream of a sleeping phone.
    pub(super) suspended: Option<SuspendedClientStream>,
    pub(super) roster_version: String,
    /// The ID of the last message that it knows in the account's archive.
    pub(super) account_cursor: Option<String>,
    /// The ID of the last message that it knows in the room's archive.
    pub(super) room_cursor: Option<String>,
}

/// The latest avatar that a user of the mesh has changed.
pub(super) struct ChangedAvatar {
    pub(super) id: String,
    pub(super) owner: String,
    /// The devices that fetch the image when they are notified of it.
    pub(super) missing: DeviceSet,
}

/// The response for which the script waits.
enum AwaitedResponse {
    Iq { id: String },
    Join { device: usize },
}

/// The devices of one mesh. User `n` has the phone `2n` and the laptop `2n + 1`.
pub(super) struct MeshDevices {
    pub(super) plan: Arc<DayPlan>,
    pub(super) devices: Vec<Device>,
    /// The connections, in any order.
    pub(super) links: Vec<ClientLink>,
    /// The JID of the mesh's room, escaped.
    pub(super) room: String,
    pub(super) ledger: MessageLedger,
    pub(super) changed_avatar: Option<ChangedAvatar>,
    /// Makes IDs and payloads. It differs between runs, because a server may drop a message whose ID it knows.
    pub(super) content_rng: SplitMix64,
    awaited: Option<AwaitedResponse>,
    response: Option<String>,
}

impl MeshDevices {
    pub(super) fn new(
        plan: Arc<DayPlan>,
        devices: Vec<Device>,
        room: String,
        content_rng: SplitMix64,
    ) -> Self {
        Self {
            plan,
            devices,
            links: Vec::new(),
            room,
            ledger: MessageLedger::default(),
            changed_avatar: None,
            content_rng,
            awaited: None,
            response: None,
        }
    }

    pub(super) fn device(&mut self, device: usize) -> Result<&mut Device, ClientError> {
        self.devices.get_mut(device).ok_or(ClientError::Closed)
    }

    /// The devices that have a connection.
    pub(super) fn connected(&self) -> DeviceSet {
        let connected = self.devices.iter().enumerate().filter(|(_, device)| device.connected_as.is_some());
        connected.fold(0, |set: DeviceSet, (index, _)| set | (1 << index))
    }

    pub(super) fn is_connected(&self, device: usize) -> bool {
        self.connected() & (1 << device) != 0
    }

    fn link_index(&self, device: usize) -> Result<usize, ClientError> {
        let jid = self.devices.get(device).and_then(|state| state.connected_as.as_ref());
        self.links.iter().position(|link| Some(&link.jid) == jid).ok_or(ClientError::Closed)
    }

    pub(super) fn attach(&mut self, device: usize, mut link: ClientLink) -> Result<(), ClientError> {
        link.disco_info = Some(stanzas::disco_info());
        self.device(device)?.connected_as = Some(link.jid.clone());
        self.links.push(link);
        Ok(())
    }

    pub(super) fn detach(&mut self, device: usize) -> Result<ClientLink, ClientError> {
        let index = self.link_index(device)?;
        self.device(device)?.connected_as = None;
        Ok(self.links.swap_remove(index))
    }

    /// Queues a stanza. It is written during the next wait.
    pub(super) fn send(&mut self, device: usize, stanza: &str) -> Result<(), ClientError> {
        let index = self.link_index(device)?;
        let link = self.links.get_mut(index).ok_or(ClientError::Closed)?;
        link.begin_stanza().extend_from_slice(stanza.as_bytes());
        link.end_stanza();
        Ok(())
    }

    /// Sends an iq with these attributes, and returns its result.
    pub(super) async fn request(
        &mut self,
        run: &LoadRun,
        stage: &'static str,
        device: usize,
        attributes: &str,
        payload: &str,
    ) -> Result<String, ClientError> {
        let id = stanzas::random_id(&mut self.content_rng);
        self.send(device, &format!("<iq id='{id}' {attributes}>{payload}</iq>"))?;
        self.await_response(run, stage, AwaitedResponse::Iq { id }).await
    }

    /// Enters the room, and creates it if it does not exist.
    pub(super) async fn join(&mut self, run: &LoadRun, device: usize) -> Result<(), ClientError> {
        let nick = format!("user{}", device / 2);
        let presence = stanzas::join(&self.room, &nick);
        self.send(device, &presence)?;
        let own_presence =
            self.await_response(run, "entering a room", AwaitedResponse::Join { device }).await?;
        if has_status(&own_presence, "201") {
            let attributes = format!("type='set' to='{}'", self.room);
            self.request(run, "configuring a room", device, &attributes, stanzas::CONFIGURE_ROOM).await?;
        }
        Ok(())
    }

    async fn await_response(
        &mut self,
        run: &LoadRun,
        stage: &'static str,
        awaited: AwaitedResponse,
    ) -> Result<String, ClientError> {
        self.awaited = Some(awaited);
        self.wait_for(run, stage, |mesh| mesh.response.is_some()).await?;
        let response = self.response.take().unwrap_or_default();
        if element::attribute(&response, "type") == Some("error") {
            return Err(ClientError::Rejected { stage, response });
        }
        Ok(response)
    }

    /// Waits until each connected device has all its messages, and the server has acknowledged all stanzas.
    pub(super) async fn settle(&mut self, run: &LoadRun, stage: &'static str) -> Result<(), ClientError> {
        self.wait_for(run, stage, Self::is_settled).await
    }

    fn is_settled(&self) -> bool {
        self.links.iter().all(|link| link.unacknowledged() == 0)
            && self.ledger.missing_at(self.connected()) == 0
    }

    async fn wait_for(
        &mut self,
        run: &LoadRun,
        stage: &'static str,
        condition: fn(&Self) -> bool,
    ) -> Result<(), ClientError> {
        self.serve_until(run, Instant::now() + run.idle_timeout, condition).await?;
        if condition(self) {
            Ok(())
        } else {
            Err(ClientError::Incomplete { stage, seconds: run.idle_timeout.as_secs() })
        }
    }

    /// Reads and writes on all connections, until the condition holds or the deadline has passed.
    pub(super) async fn serve_until(
        &mut self,
        run: &LoadRun,
        deadline: Instant,
        condition: fn(&Self) -> bool,
    ) -> Result<(), ClientError> {
        loop {
            self.handle_input(run)?;
            if condition(self) {
                return Ok(());
            }
            match tokio::time::timeout_at(deadline.into(), progress(&mut self.links)).await {
                Ok(result) => result?,
                Err(_) => return Ok(()),
            }
        }
    }

    fn handle_input(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let mut text = String::new();
        for index in 0..self.links.len() {
            while let Some(link) = self.links.get_mut(index)
                && link.next_element(&mut text)?
            {
                let jid = Some(&link.jid);
                let device = self.devices.iter().position(|device| device.connected_as.as_ref() == jid);
                RunStats::add(&run.stats.stanzas_read, 1);
                self.on_stanza(run, device.ok_or(ClientError::Closed)?, &text)?;
            }
        }
        for link in &mut self.links {
            link.request_final_ack();
        }
        Ok(())
    }

    fn on_stanza(&mut self, run: &LoadRun, device: usize, text: &str) -> Result<(), ClientError> {
        if element::name(text) == "message" {
            return self.on_message(run, device, text);
        }
        if self.is_awaited(device, text) {
            self.awaited = None;
            self.response = Some(text.to_owned());
        }
        Ok(())
    }

    fn is_awaited(&self, device: usize, text: &str) -> bool {
        match &self.awaited {
            None => false,
            Some(AwaitedResponse::Iq { id }) => element::attribute(text, "id") == Some(id.as_str()),
            Some(AwaitedResponse::Join { device: joining }) => {
                let is_from_room =
                    element::attribute(text, "from").is_some_and(|from| from.starts_with(&self.room));
                let is_final = match element::attribute(text, "type") {
                    None => has_status(text, "110"),
                    Some(kind) => kind == "error",
                };
                *joining == device && is_from_room && is_final
            }
        }
    }

    /// Handles a message, whether it comes directly, as a carbon copy or from an archive.
    fn on_message(&mut self, run: &LoadRun, device: usize, text: &str) -> Result<(), ClientError> {
        if element::attribute(text, "type") == Some("error") {
            if element::attribute(text, "id").is_some_and(|id| self.ledger.contains(id)) {
                RunStats::add(&run.stats.rejected, 1);
                return Err(ClientError::Rejected { stage: "sending a message", response: text.to_owned() });
            }
            return Ok(());
        }
        if element::descendant(text, "event").is_some() {
            return self.on_notification(device, text);
        }
        self.advance_cursors(device, text);
        let Some(id) = element::descendant_attribute(text, "origin-id", "id") else { return Ok(()) };
        let payload = element::text(text, "payload").unwrap_or_default();
        let Some(arrival) = self.ledger.record_arrival(id, device, payload) else { return Ok(()) };
        if !arrival.is_intact {
            RunStats::add(&run.stats.corrupted, 1);
        } else if self.plan.stats.is_measuring() {
            RunStats::add(&run.stats.received, 1);
            if let Some(latency) = arrival.latency {
                run.stats.latency(latency);
                self.plan.stats.log_latency(latency);
            }
        }
        if let Some(sender) = arrival.receipt_to {
            let receipt = stanzas::receipt(&mut self.content_rng, &sender, id);
            self.send(device, &receipt)?;
            self.plan.stats.count("receipts");
        }
        Ok(())
    }

    /// Remembers the archive ID (XEP-0359) of a message, so that the next catch-up begins after it.
    fn advance_cursors(&mut self, device: usize, text: &str) {
        let Some(state) = self.devices.get_mut(device) else { return };
        let mut rest = text;
        while let Some(stanza_id) = element::descendant(rest, "stanza-id") {
            let archive = element::attribute(stanza_id, "by");
            let id = element::attribute(stanza_id, "id").map(str::to_owned);
            if archive == Some(self.room.as_str()) {
                state.room_cursor = id;
            } else if archive == Some(state.bare_jid.as_str()) {
                state.account_cursor = id;
            }
            rest = stanza_id;
        }
    }

    /// Fetches the image if the notification names an avatar that the device lacks.
    fn on_notification(&mut self, device: usize, text: &str) -> Result<(), ClientError> {
        let bit: DeviceSet = 1 << device;
        let Some(avatar) = &mut self.changed_avatar else { return Ok(()) };
        let is_changed = element::descendant_attribute(text, "info", "id") == Some(avatar.id.as_str());
        if !is_changed || avatar.missing & bit == 0 {
            return Ok(());
        }
        avatar.missing &= !bit;
        let request = stanzas::fetch_avatar(&avatar.owner, &avatar.id);
        self.plan.stats.count("avatar_fetches");
        self.send(device, &request)
    }
}
