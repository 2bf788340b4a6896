//! Shared roster groups. The server has none, so the people whom a group shows to each other become ordinary contacts.

use super::terms::{text, values};
use crate::collector::Collector;
use crate::erlang::Term;
use crate::error::Result;
use crate::limits::GROUP_MEMBERS_MAX;
use std::collections::{BTreeMap, BTreeSet};
use stentor_transfer::{Contact, Owner, Piece};

/// The groups, by `name@host`.
#[derive(Default)]
pub(super) struct Groups(BTreeMap<String, Group>);

#[derive(Default)]
struct Group {
    label: String,
    /// The groups that its members see.
    displayed: Vec<String>,
    /// The host, if all its accounts are members.
    all_of: Option<String>,
    /// It stops growing behind the limit.
    members: BTreeSet<String>,
}

impl Group {
    fn add(&mut self, member: &str) {
        if self.members.len() <= GROUP_MEMBERS_MAX {
            self.members.insert(member.to_owned());
        }
    }
}

impl Groups {
    /// Takes the options of a group.
    pub(super) fn group(&mut self, name: &str, host: &str, options: &Term) {
        let group = self.0.entry(format!("{name}@{host}")).or_default();
        let label =
            ["label", "name"].into_iter().map(|key| text(options.get(key))).find(|label| !label.is_empty());
        group.label = label.unwrap_or_else(|| name.to_owned());
        let qualified = |name: String| if name.contains('@') { name } else { format!("{name}@{host}") };
        group.displayed = values(options.get("displayed_groups")).into_iter().map(qualified).collect();
        group.all_of = ["all_users", "online_users"]
            .iter()
            .any(|key| options.get(key).is("true"))
            .then(|| host.to_owned());
    }

    /// Takes a member of a group.
    pub(super) fn member(&mut self, name: &str, host: &str, jid: &str) {
        self.0.entry(format!("{name}@{host}")).or_default().add(jid);
    }

    /// Adds the contacts, once all accounts are known.
    pub(super) fn finish(mut self, collector: &Collector<'_>) -> Result {
        if self.0.is_empty() {
            return Ok(());
        }
        let named: BTreeSet<String> = self.0.values().flat_map(|group| group.members.clone()).collect();
        let mut accounts = BTreeSet::new();
        collector.each_account(|jid| {
            let is_in = |group: &&mut Group| group.all_of.as_deref() == jid.rsplit('@').next();
            let of_all = self.0.values_mut().filter(is_in).map(|group| group.add(jid)).count();
            if named.contains(jid) || of_all > 0 && self.0.values().any(|group| group.members.contains(jid)) {
                accounts.insert(jid.to_owned());
            }
            Ok(())
        })?;
        let is_small = |group: &&Group| group.members.len() <= GROUP_MEMBERS_MAX;
        for (name, group) in &self.0 {
            if !is_small(&group) {
                collector.leave_out(
                    name,
                    &format!("shared groups: it has more than {GROUP_MEMBERS_MAX} members"),
                )?;
                continue;
            }
            collector.change(
                name,
                "shared groups: its members become ordinary contacts, in a roster group of its name",
            );
            for shown in group.displayed.iter().filter_map(|shown| self.0.get(shown)).filter(is_small) {
                befriend(group, shown, &accounts, collector)?;
                // A subscription needs an item on both sides.
                if !shown.displayed.contains(name) {
                    befriend(shown, group, &accounts, collector)?;
                }
            }
        }
        Ok(())
    }
}

/// Puts the members of `shown` on the rosters of those members of `group` who have an account.
fn befriend(group: &Group, shown: &Group, accounts: &BTreeSet<String>, collector: &Collector<'_>) -> Result {
    for member in group.members.intersection(accounts) {
        for other in shown.members.iter().filter(|other| *other != member) {
            let contact = Contact { groups: vec![shown.label.clone()], ..Contact::new(other, "both") };
            collector.add(&Owner::Account(member.clone()), Piece::Contact(contact))?;
        }
    }
    Ok(())
}
