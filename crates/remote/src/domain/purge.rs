//! Removes from the queue for another server the messages of a banned account, and the notifications of an erased
//! account's items.

use super::RemoteDomain;
use super::link::QueuedStanza;
use stentor_engine::{CommandReply, Effects};
use stentor_entity_core::admin_tasks::erasure::ErasureResult;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult};
use stentor_entity_core::admin_tasks::{AdminCommand, response_payload};
use stentor_entity_core::node_model::notification::NotificationOutcome;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_xmpp::{Stanza, StanzaCondition};

impl RemoteDomain {
    /// Executes a command to purge or to erase. `None` for other requests.
    pub(super) fn purge(&mut self, request: &Stanza, effects: &mut Effects) -> Option<CommandReply> {
        let payload = match AdminCommand::from_stanza(request)? {
            AdminCommand::Purge(command) => response_payload(&self.purge_messages(&command, effects)),
            AdminCommand::Erase(command) => {
                self.withdraw_notifications(&command.person, effects);
                response_payload(&ErasureResult::default())
            }
            _ => return None,
        };
        Some(CommandReply::Response(request.result_reply(Some(&payload))))
    }

    fn purge_messages(&mut self, command: &PurgeCommand, effects: &mut Effects) -> PurgeResult {
        let taken = self.take_waiting(|queued_stanza| {
            let is_of_client = queued_stanza
                .stanza
                .from()
                .is_some_and(|from| from.bare() == command.sender && !from.is_bare());
            !command.is_dry
                && is_of_client
                && queued_stanza.name.as_ref().is_some_and(|name| name.id > command.start())
        });
        let purge_result = PurgeResult { waiting: taken.len() as u64, ..PurgeResult::default() };
        for queued_stanza in taken {
            self.reject(queued_stanza, StanzaCondition::Forbidden.into(), effects);
        }
        purge_result
    }

    fn withdraw_notifications(&mut self, publisher: &str, effects: &mut Effects) {
        let taken =
            self.take_waiting(|queued| NotificationMetadata::is_published_by(&queued.stanza, publisher));
        for name in taken.into_iter().filter_map(|queued| queued.name) {
            self.confirm_unsent(name, NotificationOutcome::Withdrawn, effects);
        }
    }

    fn take_waiting(&mut self, is_wanted: impl Fn(&QueuedStanza) -> bool) -> Vec<QueuedStanza> {
        self.links.values_mut().flat_map(|link| link.take_waiting(&is_wanted)).collect()
    }
}
