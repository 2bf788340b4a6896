//! Two groups, whose members an operator changes. In the end, each client has on its roster exactly the accounts with
//! which the store says that it shares a group.

use crate::client::account;
use crate::coverage::Coverage;
use crate::stage::{InMember, Place, Stage};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Ask, Event, Key, Query, Rows};
use stentor_entities::groups::{self, Change, Edit, Person, Stored, account_query, created_in};
use stentor_store::Memory;
use stentor_xml::Element;
use stentor_xmpp::ns;

const IDS: [&str; 2] = ["red", "blue"];
/// Only the first accounts become members, so that they often meet and part.
const CANDIDATES_MAX: u64 = 6;

/// A contact, the name of a group that it is in, and its subscription.
type Shared = (String, String, String);

/// The last roster of each client, with the client's account.
#[derive(Debug, Default)]
pub(crate) struct Groups(BTreeMap<usize, (u64, BTreeSet<Shared>)>);

/// The entity with the groups.
pub(crate) fn groups_key() -> Key {
    groups::key(&account(0))
}

fn read(disk: &Memory, owner: &Key, queries: &[Query]) -> Vec<Rows> {
    queries.iter().map(|query| disk.query(owner, query)).collect()
}

fn stored(disk: &Memory, id: &str) -> Stored {
    Stored::read(&read(disk, &groups_key(), &Stored::queries(id))).unwrap_or_default()
}

impl Groups {
    /// A client has got its whole roster.
    pub(crate) fn note_roster(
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

    pub(super) fn check(&self, disk: &Memory, coverage: &mut Coverage) -> Result<(), String> {
        let groups = IDS.map(|id| stored(disk, id));
        for (client, (number, shared)) in &self.0 {
            let (own, mut expected) = (account(*number), BTreeSet::new());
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

impl Stage {
    /// Asks this member for a random change of a group.
    pub(crate) fn change_group(&mut self, place: Place) {
        let candidates = self.plan.accounts.min(CANDIDATES_MAX);
        let (id, number) = (*self.random.pick(&IDS).unwrap_or(&""), self.random.below(candidates));
        let (jid, disk) = (account(number), self.disk.durable());
        let local = jid.local().unwrap_or_default().to_owned();
        let Some(created) = created_in(&read(disk, &Key::User(jid), &account_query())) else { return };
        let group = stored(disk, id);
        let is_member = group.member(&local).is_some();
        let members = vec![Person { local: local.clone(), created, name: None }];
        let edit = match (group.head.exists, is_member) {
            (false, _) => Edit::Put {
                name: id.to_owned(),
                has_room: false,
                members,
                is_new: true,
                imported: None,
                entry: None,
            },
            (true, false) => Edit::Add(members),
            (true, true) => {
                (0..candidates).for_each(|other| self.presence.estranged(number, other));
                Edit::Remove(vec![local])
            }
        };
        let command = Change { id: id.to_owned(), is_directory: false, created: None, edit }.command();
        self.about(place, 0, InMember::Event(groups_key(), Event::Command(Ask(0), command)));
    }
}
