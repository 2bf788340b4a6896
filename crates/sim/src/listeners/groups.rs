//! Two groups, whose members an operator changes. In the end, each client has on its roster exactly the accounts with
//! which the store says that it shares a group.

use crate::client::account;
use crate::context::{ClusterMemberEvent, ProcessId, SimContext};
use crate::coverage::Coverage;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{EntityEvent, EntityKey, QueryResult, RequestId, StoreQuery};
use stentor_entity_core::groups::{
    self, GroupChange, GroupEdit, NewGroupMember, StoredGroup, account_created_at, account_query,
};
use stentor_store::MemoryStore;
use stentor_xml::Element;
use stentor_xmpp::ns;

const IDS: [&str; 2] = ["red", "blue"];
/// Only the first accounts become members, so that they often start and stop sharing a group.
const CANDIDATES_MAX: u64 = 6;

/// A contact, the name of a group that it is in, and its subscription.
type SharedContact = (String, String, String);

/// The last roster of each client, with the client's account.
#[derive(Debug, Default)]
pub(crate) struct GroupChecker(BTreeMap<usize, (u64, BTreeSet<SharedContact>)>);

/// The entity with the groups.
pub(crate) fn groups_key() -> EntityKey {
    groups::key(&account(0))
}

fn read(disk: &MemoryStore, owner: &EntityKey, queries: &[StoreQuery]) -> Vec<QueryResult> {
    queries.iter().map(|query| disk.query(owner, query)).collect()
}

fn stored(disk: &MemoryStore, id: &str) -> StoredGroup {
    StoredGroup::from_rows(&read(disk, &groups_key(), &StoredGroup::queries(id))).unwrap_or_default()
}

impl GroupChecker {
    /// Records the full roster that a client has received.
    pub(crate) fn record_roster(
        &mut self,
        client: usize,
        account: u64,
        query: &Element,
        coverage: &mut Coverage,
    ) {
        let mut shared = BTreeSet::new();
        for item in query.children() {
            let text = |name| item.attribute(name).unwrap_or_default().to_owned();
            let names = item.children().filter(|child| child.is("group", ns::ROSTER));
            shared.extend(names.map(|name| (text("jid"), name.text().to_string(), text("subscription"))));
        }
        let (_, before) = self.0.entry(client).or_insert((account, BTreeSet::new()));
        coverage.shares_lost += before.difference(&shared).count() as u64;
        *before = shared;
    }

    pub(super) fn check(&self, disk: &MemoryStore, coverage: &mut Coverage) -> Result<(), String> {
        let groups = IDS.map(|id| stored(disk, id));
        for (client, (number, shared)) in &self.0 {
            let own = account(*number);
            let mut expected = BTreeSet::new();
            let local = own.local().unwrap_or_default();
            for group in groups.iter().filter(|group| group.member(local).is_some()) {
                let others = group.members().filter(|(other, _)| *other != local);
                let others = others.map(|(other, _)| format!("{other}@{}", own.domain()));
                expected.extend(others.map(|jid| (jid, group.head.name.clone(), "both".to_owned())));
            }
            if *shared != expected {
                return Err(format!("client {client} has {shared:?} by its groups, and not {expected:?}"));
            }
            coverage.shares += shared.len() as u64;
        }
        Ok(())
    }
}

impl SimContext {
    /// Sends this member a random change of a group.
    pub(crate) fn change_group(&mut self, process_id: ProcessId) {
        let candidates = self.plan.accounts.min(CANDIDATES_MAX);
        let id = *self.random.pick(&IDS).unwrap_or(&"");
        let number = self.random.below(candidates);
        let jid = account(number);
        let disk = self.disk.durable();
        let local = jid.local().unwrap_or_default().to_owned();
        let Some(created) = account_created_at(&read(disk, &EntityKey::User(jid), &account_query())) else {
            return;
        };
        let group = stored(disk, id);
        let is_member = group.member(&local).is_some();
        let members = vec![NewGroupMember { local: local.clone(), created, ..NewGroupMember::default() }];
        let edit = match (group.head.exists, is_member) {
            (false, _) => GroupEdit::Put {
                name: id.to_owned(),
                has_room: false,
                members,
                is_new: true,
                imported: None,
                entry: None,
            },
            (true, false) => GroupEdit::Add(members),
            (true, true) => {
                for other in 0..candidates {
                    self.presence.unsubscribed(number, other);
                }
                GroupEdit::Remove(vec![local])
            }
        };
        let command = GroupChange { id: id.to_owned(), is_directory: false, created: None, edit }.command();
        self.send_connection_event(
            process_id,
            0,
            ClusterMemberEvent::Event(groups_key(), EntityEvent::Command(RequestId(0), command)),
        );
    }
}
