//! Turns the names that people type into the addresses of groups.

use stentor_xmpp::BareJid;

use super::sheet_groups::group_address;
use crate::groups::group_id;
use crate::inputs::GroupJid;
use crate::limits::GROUP_IDS_TRIED_MAX;
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, OperationResult};

/// The id that a name suggests. Symbols such as emoji are left out, since many clients refuse them in an address.
fn suggested_id(name: &str, domain: &str) -> String {
    let is_symbol = |character: char| !character.is_alphanumeric() && !"-_.".contains(character);
    let derived = group_address(&name.replace(is_symbol, " "), domain);
    let id = derived.and_then(|group| group.local().map(str::to_owned));
    id.or_else(|| group_id(name)).unwrap_or_else(|| "group".to_owned())
}

impl AdminContext {
    /// The address of the group that a person means by a name or an id. A limited caller learns nothing of another domain.
    pub(crate) async fn typed_group(
        &self,
        caller: &Caller,
        domain: &str,
        text: &str,
    ) -> OperationResult<String> {
        let is_visible = caller.domain.as_deref().is_none_or(|own| own == domain);
        if is_visible && let Some(group) = self.group_named(domain, text).await? {
            return Ok(group.to_string());
        }
        Ok(group_address(text, domain).map_or_else(|| format!("{text}@{domain}"), |group| group.to_string()))
    }

    /// The address for a new group with this name. It gets a number if a group has it, or a room that the group could not
    /// take. Refused if a group has the name, so a repeated request creates no second group.
    pub(super) async fn address_for_new_group(&self, domain: &str, name: &str) -> OperationResult<GroupJid> {
        if self.group_named(domain, name).await?.is_some() {
            return Err(ControlError::conflict(format!(
                "a group named “{name}” already exists; choose another name"
            )));
        }
        let id = suggested_id(name, domain);
        for number in 1..=GROUP_IDS_TRIED_MAX {
            let id = if number == 1 { id.clone() } else { format!("{id}-{number}") };
            let Ok(group) = BareJid::new(Some(&id), domain) else { continue };
            if self.is_free_for_group(&group).await? {
                return Ok(GroupJid(group));
            }
        }
        Err(ControlError::conflict(format!(
            "too many groups and rooms have a name like “{name}”; choose another name"
        )))
    }

    async fn is_free_for_group(&self, group: &BareJid) -> OperationResult<bool> {
        match self.group(group).await {
            Ok(_) => return Ok(false),
            Err(error) if error.kind == ControlErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        match self.check_room_available(group).await {
            Err(error) if error.kind == ControlErrorKind::Conflict => Ok(false),
            Err(error) if error.kind != ControlErrorKind::Refused => Err(error),
            _ => Ok(true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_suggests_an_id() {
        for (name, expected) in
            [("Class 6b", "class-6b"), ("R&D @ home", "r-d-home"), ("Frogs 🐸", "frogs"), ("🐸", "group")]
        {
            assert_eq!(suggested_id(name, "example.org"), expected, "{name}");
        }
    }
}
