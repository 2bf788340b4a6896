//! Turns what people type into the addresses of groups. This is the only place that does so.
//!
//! A text means a name. An id is derived once, for a new group, and outlives a rename. So a text means an id only as
//! `id@domain`, or if no group has that name.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use stentor_entity_core::groups::GroupRecord;
use stentor_entity_core::names::{composed, equality_key};
use stentor_xmpp::BareJid;

use super::account_sheet::GROUP_SEPARATORS;
use crate::groups::{check_name, group_address, group_id};
use crate::inputs::GroupJid;
use crate::limits::{GROUP_IDS_TRIED_MAX, GROUP_NAME_PARTS_MAX};
use crate::spreadsheet::is_blank;
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, OperationResult};

/// The groups of one domain that a text can mean: the stored ones, and those that an operation is going to create.
#[derive(Default)]
pub(crate) struct GroupLookup {
    domain: String,
    /// The name of each stored group, by id.
    stored: HashMap<String, String>,
    /// The ids of the stored groups and the new ones, by the [`equality_key`] of their names.
    by_name: HashMap<String, Vec<String>>,
    /// The name of each group to create, by id.
    pub(crate) new_groups: BTreeMap<String, String>,
    /// A warning for each text that has meant a group of another name.
    pub(crate) warnings: BTreeSet<String>,
}

impl GroupLookup {
    /// The lookup for these stored groups, each with its id.
    pub(crate) fn new<'a>(domain: &str, stored: impl Iterator<Item = (&'a String, &'a GroupRecord)>) -> Self {
        let mut lookup = Self { domain: domain.to_owned(), ..Self::default() };
        for (id, head) in stored {
            lookup.by_name.entry(equality_key(&head.name)).or_default().push(id.clone());
            lookup.stored.insert(id.clone(), head.name.clone());
        }
        lookup
    }

    /// Reads the groups of a domain, without their members.
    pub(crate) async fn read(context: &AdminContext, domain: &str) -> OperationResult<Self> {
        let stored = context.groups(domain, None, usize::MAX).await?;
        Ok(Self::new(domain, stored.iter().map(|(id, head)| (id, head))))
    }

    /// The ids of the groups with this name. Of names that are the same, those that are also spelled alike come first.
    fn named(&self, name: &str) -> Vec<&String> {
        let same = self.by_name.get(&equality_key(name)).into_iter().flatten();
        let lower = name.to_lowercase();
        let is_spelled_alike =
            |id: &&String| self.stored.get(*id).is_some_and(|own| own.to_lowercase().trim() == lower.trim());
        let (alike, others): (Vec<_>, Vec<_>) = same.partition(is_spelled_alike);
        if alike.is_empty() { others } else { alike }
    }

    /// True if several stored groups have this name.
    pub(crate) fn is_ambiguous(&self, name: &str) -> bool {
        self.named(name).len() > 1
    }

    /// The id in a text that is an id, or an address in this domain.
    fn typed_id(&self, text: &str) -> Option<String> {
        let address = if text.contains('@') {
            text.parse::<GroupJid>().ok()?.0
        } else {
            BareJid::new(Some(text), &self.domain).ok()?
        };
        if address.domain() == self.domain { address.local().map(str::to_owned) } else { None }
    }

    /// The id of the group that has this text as its name, or else as its address or id.
    pub(crate) fn find(&self, text: &str) -> Option<String> {
        match self.named(text).last() {
            Some(id) => Some(String::clone(id)),
            None => self.typed_id(text).filter(|id| text.contains('@') || self.stored.contains_key(id)),
        }
    }

    /// Splits a cell into the names of groups. A separator inside the name or address of a stored group splits nothing.
    pub(crate) fn split<'a>(&self, cell: &'a str) -> Vec<&'a str> {
        let is_stored = |text: &str| {
            let is_name_or_address = text.contains('@') || !self.named(text).is_empty();
            is_name_or_address && self.find(text).is_some_and(|id| self.stored.contains_key(&id))
        };
        let mut names = Vec::new();
        let mut rest = cell;
        while !rest.is_empty() {
            let separators = rest.match_indices(GROUP_SEPARATORS).map(|(at, _)| at);
            let ends: Vec<usize> = separators.chain([rest.len()]).take(GROUP_NAME_PARTS_MAX).collect();
            let start = |end: usize| rest.get(..end).unwrap_or_default().trim();
            let joined = ends.iter().skip(1).rfind(|end| is_stored(start(**end)));
            let end = joined.or(ends.first()).copied().unwrap_or(rest.len());
            if !is_blank(start(end)) {
                names.push(start(end));
            }
            rest = rest.get(end + 1..).unwrap_or_default();
        }
        names
    }

    /// True if a group of this domain has this name, id or address, or can get it.
    pub(crate) fn is_valid(&self, text: &str) -> bool {
        !self.named(text).is_empty()
            || check_name(text).is_ok() && (!text.contains('@') || self.typed_id(text).is_some())
    }

    /// The id of the group that a [valid](Self::is_valid) text means. If there is none, it becomes one of the new groups.
    pub(crate) async fn resolve(&mut self, context: &AdminContext, text: &str) -> OperationResult<String> {
        let id = match self.find(text) {
            Some(id) => id,
            None => self.free_id(context, text).await?,
        };
        if let Some(name) = self.stored.get(&id) {
            // Released files name groups by their ids, so this is no error.
            if !text.contains('@') && self.named(text).is_empty() && suggested_id(name, &self.domain) != id {
                self.warnings.insert(format!(
                    "no group is called “{text}”, so that is read as the id of the group “{name}”. If you mean a new \
                     group, create it first"
                ));
            }
        } else if !self.new_groups.contains_key(&id) {
            let name = text.split('@').next().unwrap_or_default();
            let same = self.by_name.entry(equality_key(name)).or_default();
            if same.is_empty() {
                same.push(id.clone());
            }
            self.new_groups.insert(id.clone(), name.to_owned());
        }
        Ok(id)
    }

    /// The id for a new group with this name. It gets a number if a group has it, or a room that the group could not take.
    async fn free_id(&self, context: &AdminContext, name: &str) -> OperationResult<String> {
        let suggested = suggested_id(name, &self.domain);
        let ids =
            (1..).map(|number| if number == 1 { suggested.clone() } else { format!("{suggested}-{number}") });
        let unused = ids.filter(|id| !self.stored.contains_key(id) && !self.new_groups.contains_key(id));
        for id in unused.take(GROUP_IDS_TRIED_MAX) {
            let Ok(group) = BareJid::new(Some(&id), &self.domain) else { continue };
            match context.check_room_available(&group).await {
                Err(error) if error.kind == ControlErrorKind::Conflict => {}
                Err(error) if error.kind != ControlErrorKind::Refused => return Err(error),
                _ => return Ok(id),
            }
        }
        Err(ControlError::conflict(format!("too many rooms have a name like “{name}”; choose another name")))
    }
}

/// The id that a name suggests. Symbols such as emoji are left out, since many clients refuse them in an address.
fn suggested_id(name: &str, domain: &str) -> String {
    let name = composed(name);
    let is_separator = |character: char| !character.is_alphanumeric() && !"-_.".contains(character);
    let words: Vec<&str> = name.split(is_separator).filter(|word| !word.is_empty()).collect();
    let derived = BareJid::new(Some(&words.join("-")), domain).ok();
    let id = derived.and_then(|group| group.local().map(str::to_owned));
    id.or_else(|| group_id(&name)).unwrap_or_else(|| "group".to_owned())
}

impl AdminContext {
    /// The address of the group that a person means in a form. A limited caller learns nothing of another domain.
    pub(crate) async fn typed_group(
        &self,
        caller: &Caller,
        domain: &str,
        text: &str,
    ) -> OperationResult<String> {
        let is_visible = caller.domain.as_deref().is_none_or(|own| own == domain);
        let lookup = if is_visible { GroupLookup::read(self, domain).await? } else { GroupLookup::default() };
        if let Some(id) = lookup.find(text) {
            return Ok(format!("{id}@{domain}"));
        }
        // The form may create the group. A group that once had this name is not meant.
        let id = suggested_id(text, domain);
        if lookup.stored.contains_key(&id) {
            return Err(ControlError::not_found(format!("there is no group “{text:.80}”")));
        }
        Ok(format!("{id}@{domain}"))
    }

    /// The address for a new group with this name. Refused if a group has the name, so a repeated request creates no
    /// second group.
    pub(crate) async fn address_for_new_group(&self, domain: &str, name: &str) -> OperationResult<GroupJid> {
        let lookup = GroupLookup::read(self, domain).await?;
        if !lookup.named(name).is_empty() {
            return Err(ControlError::conflict(format!(
                "a group named “{name}” already exists; choose another name"
            )));
        }
        group_address(&lookup.free_id(self, name).await?, domain).map(GroupJid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_suggests_an_id() {
        for (name, expected) in [
            ("Class 6b", "class-6b"),
            ("R&D @ home", "r-d-home"),
            ("Frogs 🐸", "frogs"),
            ("🐸", "group"),
            ("E\u{301}te\u{301}", "été"),
        ] {
            assert_eq!(suggested_id(name, "example.org"), expected, "{name}");
        }
    }

    #[test]
    fn text_means_a_name_before_an_id() {
        let stored = [
            ("5a", "6a"),
            ("5a-2", "5a"),
            ("class-7", "Class 8"),
            ("one", "Ёж"),
            ("two", "Еж"),
            ("ete", "Été"),
        ];
        let stored = stored.map(|(id, name)| {
            let mut head = GroupRecord::default();
            head.name = name.to_owned();
            (id.to_owned(), head)
        });
        let lookup = GroupLookup::new("example.org", stored.iter().map(|(id, head)| (id, head)));
        for (text, expected) in [
            ("5A", Some("5a-2")),
            ("5a@example.org", Some("5a")),
            ("5a@example.net", None),
            ("class-7", Some("class-7")),
            ("Class 7", None),
            ("ёж", Some("one")),
            ("еж", Some("two")),
            ("E\u{301}te\u{301}", Some("ete")),
        ] {
            assert_eq!(lookup.find(text).as_deref(), expected, "{text}");
        }
    }
}
