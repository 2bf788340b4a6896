//! The operator's default settings for the new rooms of a host. They have the short names of the fields of a room's
//! form, such as `membersonly`. Scripts and operations name the settings of one room in the same way.

use super::config::RoomConfig;
use super::config_form::{OWN_FIELDS, RoomConfigField};
use crate::stanza::xep_0004_forms::{self as forms, FormField, SubmittedForm};
use std::collections::BTreeMap;
use stentor_xmpp::{StanzaError, ns};

/// Settings that only make sense for one room.
const PER_ROOM_SETTINGS: [&str; 5] =
    ["roomname", "roomdesc", "roomsecret", "passwordprotectedroom", "pubsub"];

fn short_name(name: &str) -> &str {
    ["muc#roomconfig_", "muc#", OWN_FIELDS]
        .iter()
        .find_map(|prefix| name.strip_prefix(prefix))
        .unwrap_or(name)
}

/// All settings of a new room, after these changes. Several values are separated by commas.
///
/// # Errors
/// A sentence that names an unknown setting, or an invalid value.
pub fn room_defaults(changes: &BTreeMap<String, String>) -> Result<BTreeMap<String, String>, String> {
    let fields = default_config(RoomConfig::default(), changes)?.fields().into_iter();
    let all = fields.map(|field| (short_name(field.name).to_owned(), field.values.join(", ")));
    Ok(all.filter(|(name, _)| !PER_ROOM_SETTINGS.contains(&name.as_str())).collect())
}

/// The configuration of a new room: `base` with the operator's changes to the defaults.
pub fn default_config(base: RoomConfig, changes: &BTreeMap<String, String>) -> Result<RoomConfig, String> {
    apply_changes(base, changes, &PER_ROOM_SETTINGS)
}

/// A configuration with these changes, of which none may be `excluded`.
pub fn apply_changes(
    mut config: RoomConfig,
    changes: &BTreeMap<String, String>,
    excluded: &[&str],
) -> Result<RoomConfig, String> {
    let mut known = config.fields();
    known.retain(|field| !excluded.contains(&short_name(field.name)));
    // The password comes first, because it turns the protection on, and `passwordprotectedroom` needs and overrides it.
    let mut changes: Vec<_> = changes.iter().collect();
    changes.sort_by_key(|(name, _)| name.as_str() != "roomsecret");
    for (name, value) in changes {
        let Some(field) = known.iter().find(|field| short_name(field.name) == name) else {
            let names: Vec<&str> = known.iter().map(|field| short_name(field.name)).collect();
            return Err(format!(
                "{name} is not a default setting for new rooms; use one of: {}",
                names.join(", ")
            ));
        };
        let next = config.with_form(&submitted_form([form_field(field, value)]));
        config = next.map_err(|error| format!("{name}={value}: {}", error.text.unwrap_or_default()))?;
    }
    Ok(config)
}

/// Checks the values of these settings as a room does, as far as the result is the same for every room. Ignores names
/// that are not part of the configuration.
///
/// # Errors
/// The error with which a room would refuse the settings.
pub fn check_room_settings(changes: &BTreeMap<String, String>) -> Result<(), StanzaError> {
    let mut config = RoomConfig::default();
    // `passwordprotectedroom` alone is valid in a room that has a password.
    config.password.push_str("unknown");
    let known = config.fields();
    let given =
        known.iter().filter_map(|field| Some(form_field(field, changes.get(short_name(field.name))?)));
    config.with_form(&submitted_form(given)).map(drop)
}

/// The field with a new value. Commas separate the values of a field that can have several.
fn form_field<'a>(field: &RoomConfigField, value: &'a str) -> FormField<'a> {
    let values = match field.kind.ends_with("-multi") {
        true => value.split(',').map(str::trim).filter(|value| !value.is_empty()).collect(),
        false => vec![value],
    };
    FormField { name: field.name, values, ..FormField::default() }
}

fn submitted_form<'a>(fields: impl IntoIterator<Item = FormField<'a>>) -> SubmittedForm {
    let form = forms::write("submit", ns::MUC_ROOMCONFIG, fields);
    SubmittedForm::parse(form.root()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_and_its_flag_can_be_set_together() {
        for (flag, is_protected) in [("1", true), ("0", false)] {
            let changes = BTreeMap::from([
                ("passwordprotectedroom".to_owned(), flag.to_owned()),
                ("roomsecret".to_owned(), "x".to_owned()),
            ]);
            let config = apply_changes(RoomConfig::default(), &changes, &[]).unwrap();
            assert_eq!(config.password().is_some(), is_protected);
        }
    }
}
