//! The groups that a directory keeps.

use stentor_xmpp::BareJid;

use crate::{Answer, Context, ControlError};

/// A group as a directory has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryGroup {
    /// Its id: a localpart, which is also that of its room. [`group_id`] makes one.
    pub id: String,
    /// The name that people see.
    pub name: String,
    /// All members, each with the name under which the others see it. Order and repeats do not matter.
    pub members: Vec<(BareJid, Option<String>)>,
    /// True if it has a room.
    pub has_room: bool,
}

/// Makes the id of a group from a name: `Sales & Support` becomes `sales-support`.
pub fn group_id(name: &str) -> Option<String> {
    let words = name.split(|it: char| !it.is_alphanumeric() && !matches!(it, '_' | '.'));
    let id = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
    Some(BareJid::parse(&format!("{id}@stentor.invalid")).ok()?.local()?.to_owned())
}

impl Context {
    /// The ids of the directory's groups at a domain.
    pub async fn directory_groups(&self, _domain: &str) -> Answer<Vec<String>> {
        Err(ControlError::failed())
    }

    /// Creates a group of the directory, or makes it equal to this one. Returns true if something has changed.
    pub async fn set_directory_group(&self, _domain: &str, _group: &DirectoryGroup) -> Answer<bool> {
        Err(ControlError::failed())
    }

    /// Removes a group of the directory. Returns true if it existed.
    pub async fn remove_directory_group(&self, _domain: &str, _id: &str) -> Answer<bool> {
        Err(ControlError::failed())
    }
}
