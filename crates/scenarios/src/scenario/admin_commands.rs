//! Admin commands of operators.

use super::{Scenario, bare};
use serde::de::DeserializeOwned;
use stentor_engine::{CommandReply, EntityEvent, EntityKey, QueryResult, RequestId, StoreQuery};
use stentor_entities::KINDS;
use stentor_entity_core::admin_tasks::{AdminCommand, parse_response, purge};
use stentor_entity_core::transfer;
use stentor_transfer::{ExportCursor, TransferRecord};

impl Scenario {
    /// The key of an account, a host or a room.
    pub fn key_of(&self, jid: &str) -> EntityKey {
        let jid = bare(jid);
        self.hosts.entity_of(&jid.to_jid()).unwrap_or(EntityKey::User(jid))
    }

    /// Sends an admin command, and returns its response. `None` if nothing exists at the address.
    pub fn admin_command<T: DeserializeOwned>(
        &mut self,
        jid: &str,
        admin_command: AdminCommand,
    ) -> Option<T> {
        self.dispatch(self.key_of(jid), EntityEvent::Command(RequestId(1), admin_command.to_command()));
        match self.replies.pop() {
            Some(CommandReply::Response(response)) => {
                Some(parse_response(&response).unwrap_or_else(|| panic!("{response:?}")))
            }
            Some(CommandReply::NotFound) => None,
            other => panic!("{other:?}"),
        }
    }

    /// Runs store queries for an account, a host or a room, and returns their results.
    pub fn read(&self, jid: &str, queries: &[StoreQuery]) -> Vec<QueryResult> {
        queries.iter().map(|query| self.memory.query(&self.key_of(jid), query)).collect()
    }

    /// Exports an account, a host or a room. Returns its records, and the kinds of those that are omitted.
    pub fn exports(&self, jid: &str) -> (Vec<TransferRecord>, Vec<String>) {
        let owner = self.key_of(jid);
        let mut records = Vec::new();
        let mut omitted = Vec::new();
        let mut next = Some(ExportCursor::default());
        while let Some(cursor) = next {
            let rows = self.read(jid, &transfer::export_queries(&KINDS, &owner, &cursor));
            let page = transfer::export_page(&KINDS, &owner, &cursor, &rows).unwrap();
            records.extend(page.pieces.into_iter().map(|(_, record)| record));
            omitted.extend(page.omitted);
            next = page.next;
        }
        (records, omitted)
    }

    /// True if a ban of the sender would send a purge command to this account or room.
    pub fn is_probed_for(&self, jid: &str, sender: &str) -> bool {
        let key = self.key_of(jid);
        let sender = bare(sender);
        purge::is_sender_known(
            &key,
            &sender,
            &self.hosts,
            &self.read(jid, &purge::probe_queries(&key, &sender, &self.hosts)),
        )
    }
}
