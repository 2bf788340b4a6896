//! The groups that a directory keeps. Every function is safe to repeat, and writes nothing if nothing has changed.

use std::collections::BTreeMap;

use stentor_entities::groups::{Edit, Person};
use stentor_xmpp::BareJid;

use super::{check_name, other_source};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{Answer, Context, ControlError};

/// A group as a directory has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryGroup {
    /// Its id: a localpart, which is also that of its room. [`group_id`] makes one.
    pub id: String,
    /// The name that people see.
    pub name: String,
    /// All members, each with the name under which the others see it. Order and repeats do not matter. A member without
    /// an account is left out.
    pub members: Vec<(BareJid, Option<String>)>,
    /// True if it has a room.
    pub has_room: bool,
}

/// Makes the id of a group from a name: `Sales & Support` becomes `sales-support`.
pub fn group_id(name: &str) -> Option<String> {
    stentor_xmpp::prepare_localpart(&stentor_transfer::Group::id_of(name)).ok().map(Into::into)
}

fn address(domain: &str, id: &str) -> Answer<BareJid> {
    BareJid::new(Some(id), domain)
        .map_err(|error| ControlError::refused(format!("the group {id:.80?}: {error}")))
}

impl Context {
    /// The ids of the directory's groups at a domain.
    ///
    /// # Errors
    /// The domain is not served, or the store has failed.
    pub async fn directory_groups(&self, domain: &str) -> Answer<Vec<String>> {
        let (mut ids, mut after) = (Vec::new(), None);
        loop {
            let page = self.groups(domain, after.as_deref(), CONTROL_PAGE_ENTRIES_MAX).await?;
            after = page.get(CONTROL_PAGE_ENTRIES_MAX - 1).map(|(id, _)| id.clone());
            ids.extend(page.into_iter().filter(|(_, head)| head.is_directory).map(|(id, _)| id));
            if after.is_none() {
                return Ok(ids);
            }
        }
    }

    /// Creates a group of the directory, or makes it equal to this one. Returns true if something has changed.
    ///
    /// # Errors
    /// A group with this id was made by hand, another room has the address of its room, or it is beyond a limit.
    pub async fn set_directory_group(&self, domain: &str, group: &DirectoryGroup) -> Answer<bool> {
        let address = address(domain, &group.id)?;
        check_name(&group.name)?;
        let stored = self.stored_group(&address).await?;
        let head = &stored.head;
        if head.exists && !head.is_directory {
            return Err(other_source(&address, true));
        } else if group.has_room && !head.has_room {
            self.expect_room_for(&address).await?;
        }

        let names: BTreeMap<&BareJid, Option<&String>> =
            group.members.iter().map(|(jid, name)| (jid, name.as_ref())).collect();
        let known = |jid: &BareJid| {
            let (local, name) = (jid.local().filter(|_| jid.domain() == domain)?, None);
            Some(Person { local: local.to_owned(), created: stored.member(local)?.created, name })
        };
        let new: Vec<&BareJid> = names.keys().copied().filter(|jid| known(jid).is_none()).collect();
        let mut found = self.people(&address, &new).await?.into_iter();
        let mut members = Vec::new();
        for (jid, name) in names {
            let Some(person) = known(jid).or_else(|| found.next()?) else { continue };
            let name = name.filter(|name| !name.trim().is_empty()).filter(|name| {
                let is_fit = check_name(name).is_ok();
                if !is_fit {
                    tracing::warn!(account = %jid, "a name in the directory is too long, or has a control character");
                }
                is_fit
            });
            members.push(Person { name: name.cloned(), ..person });
        }

        let is_stored =
            |person: &Person| stored.member(&person.local).is_some_and(|it| it.name == person.name);
        let is_same = (&head.name, head.has_room, head.size) == (&group.name, group.has_room, members.len());
        if head.exists && is_same && members.iter().all(is_stored) {
            return Ok(false);
        }
        let (name, has_room) = (group.name.clone(), group.has_room);
        self.change_group(
            &address,
            true,
            Edit::Put { name, has_room, members, is_new: false, imported: None },
        )
        .await?;
        Ok(true)
    }

    /// Removes a group of the directory. Returns true if it existed. Its room stays, without members.
    ///
    /// # Errors
    /// The group was made by hand.
    pub async fn remove_directory_group(&self, domain: &str, id: &str) -> Answer<bool> {
        let address = address(domain, id)?;
        if !self.stored_group(&address).await?.head.exists {
            return Ok(false);
        }
        self.change_group(&address, true, Edit::Delete).await.map(|_| true)
    }
}
