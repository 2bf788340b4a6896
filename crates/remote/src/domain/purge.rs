//! Removes the messages of a banned account from the queue for another server.

use super::RemoteDomain;
use super::link::QueuedStanza;
use stentor_engine::{CommandReply, Effects};
use stentor_entity_core::admin_tasks::purge::PurgeResult;
use stentor_entity_core::admin_tasks::{AdminCommand, response_payload};
use stentor_entity_core::protocol::InternalElement;
use stentor_xmpp::{Stanza, StanzaCondition};

impl RemoteDomain {
    /// Executes a purge command. `None` for other requests.
    pub(super) fn purge(&mut self, request: &Stanza, effects: &mut Effects) -> Option<CommandReply> {
        let AdminCommand::Purge(admin_command) = AdminCommand::from_stanza(request)? else { return None };
        let is_purged = |queued_stanza: &QueuedStanza| {
            let is_of_client = queued_stanza
                .stanza
                .from()
                .is_some_and(|from| from.bare() == admin_command.sender && !from.is_bare());
            !admin_command.is_dry
                && is_of_client
                && queued_stanza.name.as_ref().is_some_and(|name| name.id > admin_command.start())
        };
        let taken: Vec<QueuedStanza> =
            self.links.values_mut().flat_map(|link| link.take_waiting(is_purged)).collect();
        let purge_result = PurgeResult { waiting: taken.len() as u64, ..PurgeResult::default() };
        for queued_stanza in taken {
            self.reject(queued_stanza, StanzaCondition::Forbidden.into(), effects);
        }
        Some(CommandReply::Response(request.result_reply(Some(&response_payload(&purge_result)))))
    }
}
