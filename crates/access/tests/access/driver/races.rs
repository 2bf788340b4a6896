//! Actions that overlap. Their commits and events finish in a random order.

use super::{Driver, message_id};
use crate::actions::Action;
use crate::cast::Token;
use crate::channels::Output;
use crate::generator::Generator;
use crate::model::{Model, Outcome};
use stentor_engine::EntityKey;
use stentor_entity_core::node_model::address::node_address;
use stentor_scenarios::bare;

/// Seconds in which everything is retransmitted that a takeover has lost.
const RECOVERY_SECONDS: u64 = 15;

impl Driver {
    pub(crate) fn begin_race(&mut self) {
        self.scenario.begins_race();
    }

    /// Starts an action, and finishes up to this many commits and events. Returns whether its request has succeeded.
    pub(crate) fn start(
        &mut self,
        action: Action,
        token: Token,
        model: &Model,
        steps: usize,
        random: &mut Generator,
    ) -> bool {
        self.token = token;
        self.outcome = Outcome::default();
        self.request(action, model);
        for _ in 0..steps {
            self.scenario.takes_step(random.below(64));
        }
        self.read_streams();
        match action.device() {
            Some(_) => self.has_result(action, token),
            None => !self.outcome.is_refused,
        }
    }

    /// True if the device of an action has got a result for its request.
    pub(crate) fn has_result(&self, action: Action, token: Token) -> bool {
        let result = format!(" type='result' id='{}'", message_id(token));
        let is_result =
            |xml: &str| xml.starts_with("<iq") && xml.split_once('>').unwrap().0.contains(&result);
        self.outputs.iter().any(|output| {
            matches!(output, Output::Stanza { to, xml } if Some(*to) == action.device() && is_result(xml))
        })
    }

    /// Another member takes over the room or the node of an action, or else the account that has sent it.
    pub(crate) fn take_over(&mut self, action: Action, is_of_sender: bool) {
        let key = match (action, action.room(), action.device()) {
            (_, _, Some(device)) if is_of_sender && device.person.is_local() => {
                self.scenario.key_of(device.person.jid())
            }
            (_, Some(room), _) => self.scenario.key_of(room.jid()),
            (
                Action::ConfigureNode { node, .. }
                | Action::AffiliateAtNode { node, .. }
                | Action::SubscribeToNode { node, .. }
                | Action::Publish { node, .. },
                ..,
            ) if !node.is_personal => {
                EntityKey::Node(node_address(&bare(&node.address()), node.name()).unwrap())
            }
            (_, _, Some(device)) if device.person.is_local() => self.scenario.key_of(device.person.jid()),
            _ => return,
        };
        self.scenario.takes_over(&key);
    }

    /// Lets everything finish. The outputs stay for [`Driver::has_result`] and [`Driver::take_outputs`].
    pub(crate) fn end_race(&mut self, random: &mut Generator) {
        while self.scenario.takes_step(random.below(64)) {}
        self.scenario.ends_race();
        self.wait(RECOVERY_SECONDS);
    }

    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }
}
