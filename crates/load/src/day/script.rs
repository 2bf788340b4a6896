//! The steps of a mesh. Each step wakes one phone, whose user then reads and writes. Another phone falls asleep.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use super::DayPlan;
use super::devices::{ChangedAvatar, Device, MeshDevices};
use super::ledger::{DeviceSet, PendingMessage};
use super::profile::{self, AWAKE_PHONES, MESH_USERS};
use super::stanzas::{self, Avatar, EncryptedMessage};
use super::stats::WAKE_UPS;
use crate::element::{self, escape};
use crate::link::{ClientError, ClientLink};
use crate::random::SplitMix64;
use crate::resume::ResumeOutcome;
use crate::run::{ClientGroup, LoadRun};
use crate::stats::RunStats;

const USERS: usize = MESH_USERS as usize;
const ALL_DEVICES: DeviceSet = (1 << (2 * USERS)) - 1;

const fn phone(user: usize) -> usize {
    2 * user
}

const fn laptop(user: usize) -> usize {
    2 * user + 1
}

const fn devices_of(user: usize) -> DeviceSet {
    0b11 << phone(user)
}

const fn is_phone(device: usize) -> bool {
    device.is_multiple_of(2)
}

fn resource(device: usize) -> &'static str {
    if is_phone(device) { "phone" } else { "laptop" }
}

/// Where a device begins to read the archives when it logs in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CatchUpStart {
    /// A new device reads only the last page.
    LastPage,
    /// After the last message that the device knows.
    Cursor,
}

/// Plays the day of one mesh.
pub(super) struct MeshScript {
    number: u32,
    mesh: MeshDevices,
    /// Chooses who acts. It depends only on the seed and the number of the mesh.
    rng: SplitMix64,
    /// The users whose phones are connected, in the order in which they woke up.
    awake: VecDeque<usize>,
    /// The ID of the last unread message of each chat, by its recipient and its sender.
    unread: BTreeMap<(usize, usize), String>,
}

impl MeshScript {
    pub(super) fn new(run: &LoadRun, plan: &Arc<DayPlan>, first_account: u32, number: u32) -> Self {
        let first = first_account.saturating_add(number * MESH_USERS);
        let device = |index: u32| {
            let account = first.saturating_add(index / 2);
            let bare_jid = escape(&run.target.bare_jid(account)).into_owned();
            Device { account, bare_jid, ..Device::default() }
        };
        let devices = (0..2 * MESH_USERS).map(device).collect();
        let room = format!("day{first}@{}", escape(&plan.room_service));
        let content_rng = SplitMix64::new(run.number.into(), first as usize);
        Self {
            number,
            mesh: MeshDevices::new(plan.clone(), devices, room, content_rng),
            rng: SplitMix64::new(plan.seed, number as usize),
            awake: VecDeque::new(),
            unread: BTreeMap::new(),
        }
    }

    fn count(&self, event: &'static str) {
        self.mesh.plan.stats.count(event);
    }

    /// Puts most phones to sleep, logs half of the laptops out, and plays the wake-ups that are not measured.
    async fn warm_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let plan = self.mesh.plan.clone();
        if plan.warm_up_wake_ups + plan.wake_ups == 0 {
            return Ok(());
        }
        self.awake = (0..AWAKE_PHONES).collect();
        for user in AWAKE_PHONES..USERS {
            self.drop_connection(phone(user))?;
        }
        for user in (1..USERS).step_by(2) {
            self.log_out(run, laptop(user)).await?;
        }
        let first = plan.first_wake_up(self.number);
        for wake_up in first..first + plan.warm_up_wake_ups {
            self.step(run, wake_up).await?;
        }
        Ok(())
    }

    async fn connect_all(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        for device in 0..2 * USERS {
            if !self.mesh.is_connected(device) {
                self.connect(run, device).await?;
            }
        }
        self.mesh.settle(run, "acknowledging stanzas").await
    }

    /// Plays the wake-up with this number.
    async fn step(&mut self, run: &LoadRun, wake_up: u64) -> Result<(), ClientError> {
        self.mesh.settle(run, "acknowledging stanzas").await?;
        let asleep: Vec<usize> = (0..USERS).filter(|user| !self.awake.contains(user)).collect();
        let user = self.rng.pick(&asleep).unwrap_or(0);
        let contact = (user + 1 + self.rng.below(USERS - 1)) % USERS;
        if let Some(sleeper) = self.awake.pop_front() {
            if profile::PHONE_LOGOUTS.count_at(wake_up) > 0 {
                self.log_out(run, phone(sleeper)).await?;
            } else {
                self.drop_connection(phone(sleeper))?;
            }
        }
        self.connect(run, phone(user)).await?;
        self.awake.push_back(user);
        self.mark_as_read(user)?;
        self.mesh.settle(run, "sending read markers").await?;
        for _ in 0..profile::CHAT_MESSAGES.count_at(wake_up) {
            self.write(run, user, Some(contact)).await?;
        }
        for _ in 0..profile::GROUP_MESSAGES.count_at(wake_up) {
            self.write(run, user, None).await?;
        }
        for _ in 0..profile::PRESENCE_CHANGES.count_at(wake_up) {
            self.mesh.send(phone(user), &stanzas::presence(wake_up.is_multiple_of(2)))?;
            self.count("presence_changes");
        }
        for _ in 0..profile::AVATAR_CHANGES.count_at(wake_up) {
            self.change_avatar(run, user).await?;
        }
        self.mesh.settle(run, "changing presence or an avatar").await?;
        for _ in 0..profile::LAPTOP_CHANGES.count_at(wake_up) {
            if self.mesh.is_connected(laptop(user)) {
                self.log_out(run, laptop(user)).await?;
            } else {
                self.connect(run, laptop(user)).await?;
            }
        }
        self.count(WAKE_UPS);
        Ok(())
    }

    /// Resumes the device's stream, or logs in. Then waits until the device has all messages that it missed.
    async fn connect(&mut self, run: &LoadRun, device: usize) -> Result<(), ClientError> {
        let began = Instant::now();
        let state = self.mesh.device(device)?;
        let account = state.account;
        let mut suspended = state.suspended.take();
        let could_resume = suspended.is_some();
        let target = &run.target;
        let login = target.reconnect(target.home_server(account), account, resource(device), &mut suspended);
        let login = tokio::time::timeout(target.login_timeout, login).await;
        let (link, outcome) = login.map_err(|_| ClientError::Timeout(target.login_timeout.as_secs()))??;
        self.mesh.attach(device, link)?;
        let event = if matches!(outcome, ResumeOutcome::Resumed) {
            self.mesh.settle(run, "receiving the messages of a resumed stream").await?;
            "resumptions"
        } else {
            if could_resume {
                self.count("refused_resumptions");
            }
            self.start_session(run, device, CatchUpStart::Cursor).await?;
            self.mesh.settle(run, "receiving missed messages from the archives").await?;
            "logins"
        };
        self.mesh.plan.stats.record_duration(event, began.elapsed());
        Ok(())
    }

    /// Does what a client does after it has bound a resource.
    async fn start_session(
        &mut self,
        run: &LoadRun,
        device: usize,
        start: CatchUpStart,
    ) -> Result<(), ClientError> {
        let state = self.mesh.device(device)?;
        let account = state.account;
        // Messages that arrive from now on move the cursors, possibly past messages that the device has missed.
        let account_cursor = state.account_cursor.clone();
        let room_cursor = state.room_cursor.clone();
        let query = format!("<query xmlns='jabber:iq:roster' ver='{}'/>", state.roster_version);
        let roster = self.mesh.request(run, "fetching the roster", device, "type='get'", &query).await?;
        if let Some(version) = element::descendant_attribute(&roster, "query", "ver") {
            self.mesh.device(device)?.roster_version = version.to_owned();
        }
        self.mesh.request(run, "enabling carbons", device, "type='set'", stanzas::ENABLE_CARBONS).await?;
        if is_phone(device)
            && let Some(domain) = self.mesh.plan.push_domain.clone()
        {
            let enable =
                format!("<enable xmlns='urn:xmpp:push:0' jid='{}' node='phone{account}'/>", escape(&domain));
            self.mesh.request(run, "enabling push", device, "type='set'", &enable).await?;
        }
        let cursor = self.catch_up(run, device, "type='set'", start, account_cursor).await?;
        self.mesh.device(device)?.account_cursor = cursor;
        self.mesh.send(device, &stanzas::presence(false))?;
        self.mesh.join(run, device).await?;
        let to_room = format!("type='set' to='{}'", self.mesh.room);
        let cursor = self.catch_up(run, device, &to_room, start, room_cursor).await?;
        self.mesh.device(device)?.room_cursor = cursor;
        Ok(())
    }

    /// Reads an archive to its end. `attributes` are those of the requests. Returns the new cursor.
    async fn catch_up(
        &mut self,
        run: &LoadRun,
        device: usize,
        attributes: &str,
        start: CatchUpStart,
        mut cursor: Option<String>,
    ) -> Result<Option<String>, ClientError> {
        loop {
            let position = match (start, &cursor) {
                (CatchUpStart::LastPage, _) => "<before/>".to_owned(),
                (CatchUpStart::Cursor, Some(id)) => format!("<after>{id}</after>"),
                (CatchUpStart::Cursor, None) => String::new(),
            };
            let query = stanzas::archive_query(&position);
            let result = self.mesh.request(run, "reading an archive", device, attributes, &query).await?;
            let Some(last) = element::text(&result, "last").filter(|last| !last.is_empty()) else {
                return Ok(cursor);
            };
            let has_advanced = cursor.as_deref() != Some(last);
            cursor = Some(last.to_owned());
            let is_complete =
                matches!(element::descendant_attribute(&result, "fin", "complete"), Some("true" | "1"));
            if is_complete || !has_advanced || start == CatchUpStart::LastPage {
                return Ok(cursor);
            }
        }
    }

    /// Drops the connection without ending the stream, as a phone does whose app is suspended.
    fn drop_connection(&mut self, device: usize) -> Result<(), ClientError> {
        let suspended = self.mesh.detach(device)?.suspend();
        if suspended.is_none() {
            let response = "the stream cannot be resumed".to_owned();
            return Err(ClientError::Rejected { stage: "stream management", response });
        }
        self.mesh.device(device)?.suspended = suspended;
        Ok(())
    }

    async fn log_out(&mut self, run: &LoadRun, device: usize) -> Result<(), ClientError> {
        let mut link = self.mesh.detach(device)?;
        link.acknowledge();
        let closed = tokio::time::timeout(run.idle_timeout, link.close()).await;
        closed.map_err(|_| ClientError::Incomplete {
            stage: "logging out",
            seconds: run.idle_timeout.as_secs(),
        })
    }

    /// Sends a read marker in each chat in which the user has unread messages.
    fn mark_as_read(&mut self, user: usize) -> Result<(), ClientError> {
        for sender in 0..USERS {
            let Some(id) = self.unread.remove(&(user, sender)) else { continue };
            let to = self.mesh.device(phone(sender))?.bare_jid.clone();
            let marker = stanzas::read_marker(&mut self.mesh.content_rng, &to, &id);
            self.mesh.send(phone(user), &marker)?;
            self.count("read_markers");
        }
        Ok(())
    }

    /// Sends a message from the user's phone to a contact, or else to the room, and waits for its deliveries.
    async fn write(&mut self, run: &LoadRun, user: usize, contact: Option<usize>) -> Result<(), ClientError> {
        let (kind, to, readers) = match contact {
            Some(contact) => {
                let to = self.mesh.device(phone(contact))?.bare_jid.clone();
                ("chat", to, devices_of(user) | devices_of(contact))
            }
            None => ("groupchat", self.mesh.room.clone(), ALL_DEVICES),
        };
        let sending_device: DeviceSet = 1 << phone(user);
        let missing = readers & !sending_device;
        let message = EncryptedMessage::new(&mut self.mesh.content_rng, kind, &to, missing.count_ones());
        if let Some(contact) = contact {
            self.unread.insert((contact, user), message.id.clone());
        }
        let sender = self.mesh.device(phone(user))?.bare_jid.clone();
        let pending = PendingMessage {
            payload: message.payload,
            sent_at: Instant::now(),
            missing,
            connected: self.mesh.connected(),
            receipt_from: contact.map_or(0, devices_of),
            sender,
        };
        self.mesh.ledger.insert(message.id, pending);
        self.mesh.send(phone(user), &message.stanza)?;
        RunStats::add(&run.stats.sent, self.mesh.plan.stats.is_measuring().into());
        if contact.is_some() {
            self.count("chat_messages");
            self.mesh.settle(run, "delivering a chat message").await
        } else {
            self.count("group_messages");
            self.mesh.settle(run, "delivering a group message").await
        }
    }

    async fn change_avatar(&mut self, run: &LoadRun, user: usize) -> Result<(), ClientError> {
        let avatar = Avatar::new(&mut self.mesh.content_rng);
        let owner = self.mesh.device(phone(user))?.bare_jid.clone();
        let missing = ALL_DEVICES & !devices_of(user);
        self.mesh.changed_avatar = Some(ChangedAvatar { id: avatar.id.clone(), owner, missing });
        self.count("avatar_changes");
        self.publish_avatar(run, user, &avatar).await
    }

    async fn publish_avatar(
        &mut self,
        run: &LoadRun,
        user: usize,
        avatar: &Avatar,
    ) -> Result<(), ClientError> {
        for request in &avatar.requests {
            self.mesh.request(run, "publishing an avatar", phone(user), "type='set'", request).await?;
        }
        Ok(())
    }
}

impl ClientGroup for MeshScript {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        // Otherwise each mesh would have a request in flight, and thousands of them would overload the server. One
        // permit covers the whole mesh: its devices read nothing while it waits, and a server would disconnect them.
        let permit = run.logins.acquire().await.map_err(|_| ClientError::Closed)?;
        for user in 0..USERS {
            for device in [phone(user), laptop(user)] {
                let account = self.mesh.device(device)?.account;
                let link = run.log_in_now(account, Some(resource(device))).await?;
                self.mesh.attach(device, link)?;
                self.start_session(run, device, CatchUpStart::LastPage).await?;
            }
            let avatar = Avatar::new(&mut self.mesh.content_rng);
            self.publish_avatar(run, user, &avatar).await?;
        }
        self.mesh.settle(run, "logging in").await?;
        drop(permit);
        self.warm_up(run).await
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let plan = self.mesh.plan.clone();
        plan.stats.set_measuring(true);
        // The meshes take turns.
        let mut due = Instant::now() + plan.interval * self.number / plan.meshes;
        let first = plan.first_wake_up(self.number) + plan.warm_up_wake_ups;
        for wake_up in first..first + plan.wake_ups {
            self.mesh.serve_until(run, due, |_| false).await?;
            due += plan.interval;
            self.step(run, wake_up).await?;
        }
        Ok(())
    }

    /// Connects all devices, because only a connected one can show that it has all its messages.
    async fn verify(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        self.mesh.plan.stats.set_measuring(false);
        let connected = self.connect_all(run).await;
        RunStats::add(&run.stats.lost, self.mesh.ledger.missing_at(self.mesh.connected()));
        for link in &mut self.mesh.links {
            RunStats::add(&run.stats.unacknowledged, link.unacknowledged().into());
            link.acknowledge();
        }
        connected
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.mesh.links
    }
}
