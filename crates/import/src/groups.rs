//! Shared groups of other servers. Groups whose members see each other are imported as groups. Where people see others
//! in another way, they become ordinary contacts.

use crate::collector::{ImportCollector, LASTING};
use crate::error::Result;
use crate::limits::{GROUP_CONTACTS_MAX, GROUP_MEMBERS_MAX, GROUP_NAME_BYTES_MAX};
use crate::wording::BECOME_CONTACTS;
use std::collections::{BTreeMap, BTreeSet};
use stentor_transfer::{TransferGroup, TransferOwner, TransferRecord, TransferRosterItem};

/// The shared groups of a source, by a key of its choice.
#[derive(Default)]
pub(crate) struct SharedGroups(BTreeMap<String, SharedGroup>);

/// A group as the other server has it.
#[derive(Default)]
pub(crate) struct SharedGroup {
    /// The name from which its id is made.
    pub name: String,
    /// The name that people see.
    pub label: String,
    /// Its host. Without one, it is the domain that most of its members have.
    pub host: Option<String>,
    /// The keys of the groups that its members see.
    pub displayed: Vec<String>,
    /// True if all accounts of its host are members.
    pub has_everybody: bool,
    /// The members, each with its name. It stops growing once it exceeds the limit.
    members: BTreeMap<String, Option<String>>,
}

/// The key of the note with an account's name, for members whom their group gives none.
pub(crate) fn name_note(jid: &str) -> String {
    format!("{LASTING}name {jid}")
}

fn domain_of(jid: &str) -> &str {
    jid.rsplit('@').next().unwrap_or_default()
}

/// True if a roster can show this name.
fn is_valid_name(name: &str) -> bool {
    !name.trim().is_empty() && name.len() <= GROUP_NAME_BYTES_MAX && !name.contains(char::is_control)
}

impl SharedGroup {
    /// Adds a member.
    pub(crate) fn add_member(&mut self, member: &str, name: Option<&str>) {
        if self.members.len() <= GROUP_MEMBERS_MAX {
            self.members.entry(member.to_owned()).or_insert_with(|| name.map(Into::into));
        }
    }

    fn host(&self) -> &str {
        let mut counts = BTreeMap::new();
        for member in self.members.keys() {
            *counts.entry(domain_of(member)).or_insert(0_usize) += 1;
        }
        let most = counts.into_iter().max_by_key(|(_, count)| *count).map(|(domain, _)| domain);
        self.host.as_deref().or(most).unwrap_or_default()
    }
}

impl SharedGroups {
    /// The group with this key. It is created if it is new.
    pub(crate) fn entry(&mut self, key: &str) -> &mut SharedGroup {
        self.0.entry(key.to_owned()).or_default()
    }

    /// Adds the groups and contacts, once all accounts are known.
    pub(crate) fn finish(mut self, collector: &ImportCollector<'_>) -> Result {
        if self.0.is_empty() {
            return Ok(());
        }
        let named: BTreeSet<String> =
            self.0.values().flat_map(|group| group.members.keys().cloned()).collect();
        let mut accounts = BTreeSet::new();
        collector.for_each_account(|jid| {
            let is_in = |group: &&mut SharedGroup| {
                group.has_everybody && group.host.as_deref() == Some(domain_of(jid))
            };
            let mut is_in_group_of_all = false;
            for group in self.0.values_mut().filter(is_in) {
                group.add_member(jid, None);
                is_in_group_of_all = true;
            }
            if named.contains(jid)
                || is_in_group_of_all && self.0.values().any(|group| group.members.contains_key(jid))
            {
                accounts.insert(jid.to_owned());
            }
            Ok(())
        })?;
        let mut group_importer = GroupImporter { collector, accounts, addresses: BTreeSet::new() };
        for (key, group) in &self.0 {
            if group.members.len() > GROUP_MEMBERS_MAX {
                collector
                    .report_omitted(key, &format!("groups: it has more than {GROUP_MEMBERS_MAX} members"))?;
            } else if group.displayed.contains(key) {
                group_importer.add_group(key, group)?;
            } else {
                collector.report_omitted(key, "groups: its members do not see each other")?;
            }
            for displayed in group
                .displayed
                .iter()
                .filter(|other_key| *other_key != key)
                .filter_map(|other_key| self.0.get(other_key))
            {
                group_importer.add_contacts(key, group, displayed, |_, _| true)?;
                // A subscription needs an item on both sides.
                if !displayed.displayed.contains(key) {
                    group_importer.add_contacts(key, displayed, group, |_, _| true)?;
                }
            }
        }
        Ok(())
    }
}

struct GroupImporter<'a> {
    collector: &'a ImportCollector<'a>,
    /// The members that have an account.
    accounts: BTreeSet<String>,
    /// The addresses of the groups so far.
    addresses: BTreeSet<String>,
}

impl GroupImporter<'_> {
    /// Adds a group whose members see each other.
    fn add_group(&mut self, key: &str, shared: &SharedGroup) -> Result {
        let collector = self.collector;
        let host = shared.host();
        let id = Some(TransferGroup::id_from_name(&shared.name))
            .filter(|id| !id.is_empty() && id.len() < GROUP_NAME_BYTES_MAX - 8);
        let id = id.unwrap_or_else(|| "group".to_owned());
        let mut candidates =
            (1..).map(|n: u32| if n == 1 { format!("{id}@{host}") } else { format!("{id}-{n}@{host}") });
        let address = candidates.find(|address| !self.addresses.contains(address)).unwrap_or_default();
        self.addresses.insert(address.clone());
        let checked_name = |name: &String| {
            if !is_valid_name(name) {
                collector.report_changed(
                    key,
                    "groups: a name is too long, or has a control character, and is dropped",
                );
            }
            is_valid_name(name).then(|| name.clone())
        };
        let mut group =
            TransferGroup { name: checked_name(&shared.label).unwrap_or(id), ..TransferGroup::default() };
        for (member, name) in shared.members.iter().filter(|(member, _)| domain_of(member) == host) {
            if self.accounts.contains(member) {
                group.members.insert(member.clone(), name.as_ref().and_then(checked_name));
            } else {
                collector
                    .report_omitted(format!("{key} {member}"), "members of groups: it has no account")?;
            }
        }
        if group.members.len() > GROUP_CONTACTS_MAX {
            let reason = format!("groups: with more than {GROUP_CONTACTS_MAX} members, it gives no contacts");
            collector.report_changed(&address, &reason);
        }
        if shared.has_everybody {
            collector.report_changed(
                &address,
                "groups: it has all accounts of today, and later ones do not join by themselves",
            );
        }
        if shared.members.keys().any(|member| domain_of(member) != host) {
            self.add_contacts(key, shared, shared, |one, other| {
                domain_of(one) != host || domain_of(other) != host
            })?;
        }
        if group.members.is_empty() && shared.host.is_none() {
            return collector
                .report_omitted(key, "groups: no member has an account in the sources before it");
        }
        collector.add(&TransferOwner::Group(address), TransferRecord::Group(group))
    }

    /// Puts the members of `displayed` on the rosters of those members of `group` who have an account, for the pairs
    /// that `is_selected` chooses.
    fn add_contacts(
        &self,
        key: &str,
        group: &SharedGroup,
        displayed: &SharedGroup,
        is_selected: impl Fn(&str, &str) -> bool,
    ) -> Result {
        if group.members.len().max(displayed.members.len()) > GROUP_CONTACTS_MAX {
            let reason = format!(
                "groups: those whom it shows from another group or domain: a group has more than \
                 {GROUP_CONTACTS_MAX} members"
            );
            return self.collector.report_omitted(key, &reason);
        }
        self.collector.report_changed(key, BECOME_CONTACTS);
        for (other, given_name) in &displayed.members {
            let own_name = self.collector.remembered::<String>(&name_note(other))?;
            let name = given_name.clone().or(own_name.filter(|name| is_valid_name(name)));
            let members = group.members.keys().filter(|member| self.accounts.contains(*member));
            for member in members.filter(|member| *member != other && is_selected(member, other)) {
                let name = name.clone();
                let groups = vec![displayed.label.clone()];
                let contact = TransferRosterItem { name, groups, ..TransferRosterItem::new(other, "both") };
                self.collector
                    .add(&TransferOwner::Account(member.clone()), TransferRecord::Contact(contact))?;
            }
        }
        Ok(())
    }
}
