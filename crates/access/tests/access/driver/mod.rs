//! Performs actions on the real entities, and collects everything that leaves the server.
//!
//! - `requests.rs`, `rooms.rs` and `operator.rs` turn an action into stanzas and commands, with the elements of
//!   `stanzas.rs`. `sending.rs` passes them to the server.
//! - `sessions.rs` is the clients' end, and `peers.rs` that of other servers, components and web services.
//! - `races.rs` starts an action without waiting for its end.
//! - `settings.rs` has the server's settings, and the operator's rules with their scripts.

mod operator;
mod peers;
mod races;
mod reports;
mod requests;
mod rooms;
mod sending;
mod sessions;
mod settings;
mod stanzas;

use crate::actions::{Action, Actor};
use crate::cast::{Device, Domain, Person, Token};
use crate::channels::Output;
use crate::model::{Model, Outcome};
use serde_json::Value;
use sessions::Stream;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{EntityCommand, FormatLevel, InjectedBugs};
use stentor_scenarios::Scenario;

pub(crate) struct Driver {
    scenario: Scenario,
    streams: BTreeMap<Device, Stream>,
    /// The number of stanzas that the other server has got on each connection.
    peer_counts: BTreeMap<u64, u64>,
    /// The ids by which markers and retractions name the messages of rooms, and announcements.
    marker_ids: BTreeMap<Token, String>,
    /// The number of write sets when the webhooks were last read.
    webhooks_read_at: u64,
    /// The ids of the events that the webhooks have got. An event can come again after a crash.
    event_ids: BTreeSet<String>,
    /// True while the push service fails.
    is_push_down: bool,
    /// The token of the current action, and what has come of the action.
    token: Token,
    outcome: Outcome,
    outputs: Vec<Output>,
}

impl Driver {
    /// A server in the state of [`Model::new`].
    pub(crate) fn new(level: FormatLevel, bugs: InjectedBugs) -> Self {
        let mut driver = Self {
            scenario: settings::new_scenario(level, bugs),
            streams: BTreeMap::new(),
            peer_counts: BTreeMap::new(),
            marker_ids: BTreeMap::new(),
            webhooks_read_at: 0,
            event_ids: BTreeSet::new(),
            is_push_down: false,
            token: Token(0),
            outcome: Outcome::default(),
            outputs: Vec::new(),
        };
        driver.connect_component();
        driver.create_group();
        for person in Person::LOCAL {
            driver.create_account(person);
            driver.connect(person.phone());
            driver.exchange();
            driver.disconnect(person.phone());
            driver.connect(person.desk());
        }
        driver.settle();
        driver.outputs.clear();
        driver
    }

    /// Performs an action, and waits until the server is quiet. The model provides what a client would remember, such
    /// as its nickname.
    pub(crate) fn perform(&mut self, action: Action, token: Token, model: &Model) -> (Outcome, Vec<Output>) {
        self.token = token;
        self.outcome = Outcome::default();
        self.request(action, model);
        self.settle();
        if let Action::Invite { room, person, .. } = action {
            self.outcome.is_member = self.lists_as_member(room, person);
        }
        if let Action::Join { by, .. } | Action::CreateRoom { by: Actor::Client(by), .. } = action {
            // Presence to a blocked address gets no error.
            let is_own_presence = |output: &Output| matches!(output, Output::Stanza { to, xml } if *to == by && xml.contains("code='110'"));
            self.outcome.is_refused = !self.outputs.iter().any(is_own_presence);
        }
        if let Action::SayByApi { .. } = action {
            // The room decides after the API has responded.
            self.outcome.is_refused = !self.marker_ids.contains_key(&token);
        }
        if let Some(device) = action.device() {
            self.outcome.is_refused |= self.has_error_for(device);
        }
        (std::mem::take(&mut self.outcome), std::mem::take(&mut self.outputs))
    }

    /// The id of the current action's stanza.
    fn stanza_id(&self) -> String {
        message_id(self.token)
    }

    fn has_error_for(&self, device: Device) -> bool {
        let id = format!(" id='{}'", self.stanza_id());
        self.outputs.iter().any(|output| match output {
            Output::Stanza { to, xml, .. } if *to == device => {
                let head = xml.split_once('>').unwrap().0;
                head.contains(" type='error'") && head.contains(&id)
            }
            _ => false,
        })
    }

    /// Lets a second pass, in which all receivers acknowledge what they get.
    fn settle(&mut self) {
        self.exchange();
        self.scenario.advance_time(1);
        self.exchange();
        self.read_webhooks();
    }

    /// Gives an event to the entities of these addresses.
    fn wake(&mut self, addresses: impl IntoIterator<Item = &'static str>) {
        for address in addresses {
            self.scenario.command_entity(self.scenario.key_of(address), EntityCommand::Flush);
        }
    }

    fn exchange(&mut self) {
        while self.read_streams() | self.read_remote_server() | self.read_component() | self.read_calls() {}
    }

    fn read_webhooks(&mut self) {
        if self.scenario.write_sets() == self.webhooks_read_at {
            return;
        }
        for domain in [Domain::Home, Domain::Tenant] {
            for event in self.scenario.receives(settings::webhook_name(domain)) {
                if !self.event_ids.insert(event["id"].to_string()) {
                    continue;
                }
                self.remember_marker_id(&event);
                self.outputs.push(Output::Webhook { domain, event });
            }
        }
        self.webhooks_read_at = self.scenario.write_sets();
    }

    fn remember_marker_id(&mut self, event: &Value) {
        let data = &event["data"];
        let id = match event["type"].as_str() {
            Some("room.message" | "room.subject") => data["archive_id"].as_str(),
            Some("message.received") if data["from"].as_str().is_some_and(|from| !from.contains('@')) => {
                data["message_id"].as_str()
            }
            _ => None,
        };
        if let Some(id) = id
            && data["xml"].as_str().is_some_and(|xml| Token::find_all(xml).any(|token| token == self.token))
        {
            self.marker_ids.insert(self.token, id.to_owned());
        }
    }
}

/// The id of the stanza that has carried a token. It is no token itself, because errors and markers repeat it.
fn message_id(token: Token) -> String {
    format!("m{}", token.0)
}
