//! The settings of a room by their short names, as `stentor room show` and `config` use them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use stentor_engine::EntityKey;
use stentor_entity_core::room_model::check_room_settings;
use stentor_entity_core::xep_0004_forms::{self as forms, FormField, SubmittedForm};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, ns};

use crate::inputs::{RoomValues, text_input};
use crate::submit::to_control_error;
use crate::{AdminContext, ControlError};

/// The prefixes of settings in a room's form.
const PREFIXES: [&str; 3] = ["muc#roomconfig_", "muc#", stentor_entity_core::room_model::OWN_FIELDS];
/// The settings that list people. They have no typed key.
pub(crate) const AFFILIATION_SETTINGS: [&str; 2] = ["roomadmins", "roomowners"];

/// A new value for a setting: `NAME=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingAssignment {
    /// The setting's short name.
    pub name: String,
    /// Commas separate several values.
    pub value: String,
}

impl FromStr for SettingAssignment {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, value) = text.split_once('=').ok_or("write a setting as NAME=VALUE")?;
        Ok(Self { name: name.to_owned(), value: value.to_owned() })
    }
}

impl fmt::Display for SettingAssignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

text_input!(SettingAssignment, "Change", "setting", "membersonly=1");

/// Merges the typed values and the `NAME=VALUE` assignments of an input. An assignment overrides a typed value.
pub(crate) fn changes<const IS_DEFAULT: bool>(
    texts: &[SettingAssignment],
    values: &RoomValues<IS_DEFAULT>,
) -> Vec<SettingAssignment> {
    let typed = values.texts().map(|(name, value)| SettingAssignment { name: name.to_owned(), value });
    let is_not_named =
        |assignment: &SettingAssignment| texts.iter().all(|other| other.name != assignment.name);
    typed.filter(is_not_named).chain(texts.iter().cloned()).collect()
}

/// Checks that rooms have settings with these names.
pub(crate) fn check_setting_names(assignments: &[SettingAssignment]) -> Result<(), ControlError> {
    let known: BTreeSet<&str> = RoomValues::<false>::names().chain(AFFILIATION_SETTINGS).collect();
    match assignments.iter().find(|assignment| !known.contains(assignment.name.as_str())) {
        Some(assignment) => Err(unknown_setting(&assignment.name, known.into_iter())),
        None => Ok(()),
    }
}

/// Checks for values that every room refuses.
pub(crate) fn check_setting_values(assignments: Vec<SettingAssignment>) -> Result<(), ControlError> {
    let given: BTreeMap<String, String> =
        assignments.into_iter().map(|assignment| (assignment.name, assignment.value)).collect();
    check_room_settings(&given).map_err(to_control_error)
}

fn unknown_setting<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> ControlError {
    let names: Vec<&str> = known.collect();
    ControlError::refused(format!("a room has no setting {name}; valid settings: {}", names.join(", ")))
}

/// A field of a room's form.
pub(crate) struct RoomFormField {
    /// Its full name.
    name: String,
    /// True if it can have several values.
    is_multi_valued: bool,
    pub(crate) values: Vec<String>,
}

/// The form that a room would show an owner, by the short names of its fields.
pub(crate) async fn settings(
    context: &AdminContext,
    room: &BareJid,
) -> Result<BTreeMap<String, RoomFormField>, ControlError> {
    let query = ElementBuilder::new("query", ns::MUC_OWNER).build();
    let query = context.send_iq(EntityKey::Room(room.clone()), IqType::Get, &query).await?;
    let several: BTreeSet<String> = query.iter().flat_map(multi_valued_fields).collect();
    let form = query.and_then(|query| SubmittedForm::find_in(query.root())).unwrap_or_default();
    let short = |name: &str| {
        let stripped = PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix));
        stripped.unwrap_or(name).to_owned()
    };
    let field = |(name, values): (&str, &[String])| {
        let is_multi_valued = several.contains(name);
        (short(name), RoomFormField { name: name.to_owned(), is_multi_valued, values: values.to_vec() })
    };
    Ok(form.fields().map(field).collect())
}

/// The names of the fields of a form that can have several values (XEP-0004 3.3).
fn multi_valued_fields(query: &Element) -> Vec<String> {
    let form = query.child("x", ns::DATA_FORMS);
    let fields = form.iter().flat_map(|form| form.children());
    let several = fields.filter(|field| field.attribute("type").is_some_and(|kind| kind.ends_with("-multi")));
    several.filter_map(|field| field.attribute("var").map(ToOwned::to_owned)).collect()
}

/// Builds a room configuration form that submits only these settings.
pub(crate) async fn configuration(
    context: &AdminContext,
    room: &BareJid,
    changes: &[SettingAssignment],
) -> Result<Element, ControlError> {
    let known = settings(context, room).await?;
    let mut fields = Vec::new();
    for SettingAssignment { name, value } in changes {
        let Some(setting) = known.get(name) else {
            return Err(unknown_setting(name, known.keys().map(String::as_str)));
        };
        let values = match setting.is_multi_valued {
            true => value.split(',').map(str::trim).filter(|value| !value.is_empty()).collect(),
            false => vec![value.as_str()],
        };
        fields.push(FormField { name: &setting.name, values, ..FormField::default() });
    }
    let form = forms::write("submit", ns::MUC_ROOMCONFIG, fields);
    Ok(ElementBuilder::new("query", ns::MUC_OWNER).child(form.root()).build())
}
