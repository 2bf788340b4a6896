//! One group in memory, and the rules for its changes.

use super::change::{Change, Edit, Person, Verdict};
use super::delivery::Due;
use super::records::{HEADS, Head, Imported, MEMBERS, Member, Stored};
use super::{CONTACTS_MAX, MEMBERS_MAX};
use crate::stored;
use std::collections::BTreeSet;
use stentor_engine::{Effects, FormatLevel};

#[derive(Debug)]
pub(super) struct Group {
    pub id: String,
    pub stored: Stored,
    pub due: Due,
}

/// A change under way.
pub(super) struct Draft<'a> {
    group: &'a mut Group,
    before: Head,
    version: u64,
    /// The members whose records change.
    touched: BTreeSet<String>,
    /// True if somebody has come or left, or has another name.
    is_list_changed: bool,
}

impl Group {
    /// A group as the store has it. Whatever is not known to be confirmed is due again.
    pub(super) fn new(id: String, stored: Stored) -> Self {
        Self { id, due: Due::of(&stored), stored }
    }

    /// Begins a change with this version.
    pub(super) fn draft(&mut self, version: u64) -> Draft<'_> {
        let before = self.stored.head.clone();
        Draft { group: self, before, version, touched: BTreeSet::new(), is_list_changed: false }
    }

    /// The reason for which a change is refused.
    pub(super) fn refusal(&self, change: &Change) -> Option<Verdict> {
        let head = &self.stored.head;
        let size = match &change.edit {
            _ if change.created.is_some_and(|meant| meant != head.created.unwrap_or(0)) => {
                return Some(Verdict::NotFound);
            }
            Edit::Put { is_new: true, .. } if head.exists => return Some(Verdict::Exists),
            _ if head.exists && head.is_directory != change.is_directory => {
                return Some(Verdict::OtherSource);
            }
            Edit::Put { members, .. } => locals(members).len(),
            _ if !head.exists => return Some(Verdict::NotFound),
            Edit::Add(people) => {
                head.size + locals(people).iter().filter(|it| self.stored.member(it).is_none()).count()
            }
            Edit::Configure { .. } | Edit::Remove(_) | Edit::Delete => 0,
        };
        (size > MEMBERS_MAX).then_some(Verdict::TooLarge)
    }

    pub(super) fn put_head(&self, effects: &mut Effects) {
        effects.put(HEADS, &*self.id, stored::write(&self.stored.head));
    }

    pub(super) fn put_member(&self, local: &str, effects: &mut Effects) {
        if let Some(member) = self.stored.members.get(local) {
            effects.put(MEMBERS, format!("{} {local}", self.id), stored::write(member));
        }
    }

    /// Stores that everybody has confirmed this version. Those who have left are forgotten, and so is a deleted group.
    pub(super) fn settle(&mut self, version: u64, effects: &mut Effects) {
        for (local, _) in self.stored.members.extract_if(.., |_, member| member.has_left) {
            effects.delete(MEMBERS, format!("{} {local}", self.id));
        }
        self.stored.head.settled = version;
        // An entry that returns to the directory finds its room by this record.
        if self.stored.head.exists || self.stored.head.entry.is_some() && self.stored.head.room_since != 0 {
            self.put_head(effects);
        } else {
            self.stored.head = Head::default();
            effects.delete(HEADS, &*self.id);
        }
    }
}

fn locals(people: &[Person]) -> BTreeSet<&str> {
    people.iter().map(|person| person.local.as_str()).collect()
}

impl Draft<'_> {
    /// Applies a change that is not [refused](Group::refusal).
    pub(super) fn apply(&mut self, change: Change, level: FormatLevel) {
        let head = &mut self.group.stored.head;
        if let Some(Imported::Renewable(known)) = &mut head.imported {
            known.is_used = true;
        }
        match change.edit {
            Edit::Put { name, has_room, members, imported, entry, .. } => {
                let is_imported = imported.is_some();
                if !head.goes_on_with(entry.as_deref()) {
                    (head.created, head.room_since) = ((level >= FormatLevel::V3).then_some(self.version), 0);
                }
                if !head.exists || is_imported {
                    (head.v, head.exists, head.is_directory, head.imported) =
                        (1, true, change.is_directory, imported);
                }
                (head.name, head.has_room, head.entry) = (name, has_room, entry);
                self.keep_only(&locals(&members));
                members.into_iter().for_each(|person| self.join(person, is_imported));
            }
            Edit::Configure { name, has_room } => {
                head.name = name.unwrap_or_else(|| head.name.clone());
                head.has_room = has_room.unwrap_or(head.has_room);
                if has_room == Some(true) {
                    self.fill_room();
                }
            }
            Edit::Add(people) => {
                for mut person in people {
                    let known =
                        self.group.stored.member(&person.local).filter(|it| it.created == person.created);
                    person.name = person.name.or_else(|| known?.name.clone());
                    self.touched.insert(person.local.clone());
                    self.join(person, false);
                }
            }
            Edit::Remove(locals) => locals.iter().for_each(|local| self.leave(local)),
            Edit::Delete => {
                (head.exists, head.has_room) = (false, false);
                self.keep_only(&BTreeSet::new());
            }
        }
    }

    fn join(&mut self, person: Person, is_imported: bool) {
        let Person { local, created, name } = person;
        let stored = &mut self.group.stored;
        if stored.member(&local).is_none_or(|member| (member.created, &member.name) != (created, &name)) {
            stored
                .members
                .insert(local.clone(), Member { v: 1, created, name, is_imported, ..Member::default() });
            self.touched.insert(local);
            self.is_list_changed = true;
        }
    }

    /// Removes a member.
    pub(super) fn leave(&mut self, local: &str) {
        if let Some(member) = self.group.stored.members.get_mut(local).filter(|member| !member.has_left) {
            member.has_left = true;
            self.touched.insert(local.to_owned());
            self.is_list_changed = true;
        }
    }

    fn keep_only(&mut self, kept: &BTreeSet<&str>) {
        let others =
            self.group.stored.members().map(|(local, _)| local).filter(|it| !kept.contains(it.as_str()));
        others.cloned().collect::<Vec<_>>().iter().for_each(|local| self.leave(local));
    }

    /// Makes the room get all members.
    pub(super) fn fill_room(&mut self) {
        self.group.stored.head.room_changed = self.version;
    }

    /// Gives the room what it has lost, as far as that is the group's: one member, or everything.
    pub(super) fn restore_room(&mut self, local: Option<String>) {
        match local {
            _ if !self.group.stored.head.has_room => {}
            Some(local) => self.touched.extend(self.group.stored.member(&local).is_some().then_some(local)),
            None => self.fill_room(),
        }
    }

    /// The group's own record.
    pub(super) fn head(&mut self) -> &mut Head {
        &mut self.group.stored.head
    }

    /// Stores the change, and notes who has to be told. Returns false if nothing has changed.
    pub(super) fn finish(self, effects: &mut Effects) -> bool {
        let Self { group, before, version, touched, is_list_changed } = self;
        let size = group.stored.members().count();
        let head = &mut group.stored.head;
        head.size = size;
        if *head == before && touched.is_empty() {
            return false;
        }
        let is_shown_otherwise = (&head.name, head.has_room) != (&before.name, before.has_room);
        if is_shown_otherwise || is_list_changed && (head.has_contacts() || before.has_contacts()) {
            head.changed = version;
        }
        if is_shown_otherwise && (head.has_room || before.has_room) {
            head.room_changed = version;
        }
        if before.has_contacts() && !head.has_contacts() {
            effects.limit_reached(format!(
                "The group {} has more than {CONTACTS_MAX} members, so they are not on each other's contact lists.",
                group.id
            ));
        }
        for local in &touched {
            group.stored.members.get_mut(local).into_iter().for_each(|member| member.changed = version);
            group.put_member(local, effects);
        }
        group.put_head(effects);
        group.due.add(&group.stored, version);
        true
    }
}
