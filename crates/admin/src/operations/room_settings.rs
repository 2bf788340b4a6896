//! The settings of a room by their short names, as `stentor room show` and `config` have them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use stentor_engine::Key;
use stentor_entities::xep_0004_forms::{self as forms, Field, Submitted};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, ns};

use crate::inputs::{RoomValues, text_input};
use crate::{Context, ControlError};

/// The prefixes of settings in a room's form.
const PREFIXES: [&str; 3] = ["muc#roomconfig_", "muc#", stentor_entities::OWN_ROOM_FIELDS];

/// A new value for a setting: `NAME=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The setting's short name.
    pub name: String,
    /// Commas separate several values.
    pub value: String,
}

impl FromStr for Change {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, value) = text.split_once('=').ok_or("write a setting as NAME=VALUE")?;
        Ok(Self { name: name.to_owned(), value: value.to_owned() })
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

text_input!(Change, "setting", "membersonly=1");

/// The changes of an input, in both of its forms.
pub(super) fn changes<const IS_DEFAULT: bool>(
    texts: &[Change],
    values: &RoomValues<IS_DEFAULT>,
) -> Vec<Change> {
    let typed = values.texts().map(|(name, value)| Change { name: name.to_owned(), value });
    let is_not_named = |change: &Change| texts.iter().all(|other| other.name != change.name);
    typed.filter(is_not_named).chain(texts.iter().cloned()).collect()
}

/// A field of a room's form.
pub(super) struct Setting {
    /// Its full name.
    name: String,
    /// True if it can have several values.
    takes_several: bool,
    pub(super) values: Vec<String>,
}

/// The form that a room would show an owner, by the short names of its fields.
pub(super) async fn settings(
    context: &Context,
    room: &BareJid,
) -> Result<BTreeMap<String, Setting>, ControlError> {
    let query = ElementBuilder::new("query", ns::MUC_OWNER).build();
    let query = context.request(Key::Room(room.clone()), IqType::Get, &query).await?;
    let several: BTreeSet<String> = query.iter().flat_map(fields_of_several).collect();
    let form = query.and_then(|query| Submitted::within(query.root())).unwrap_or_default();
    let short = |name: &str| {
        let stripped = PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix));
        stripped.unwrap_or(name).to_owned()
    };
    let setting = |(name, values): (&str, &[String])| {
        let takes_several = several.contains(name);
        (short(name), Setting { name: name.to_owned(), takes_several, values: values.to_vec() })
    };
    Ok(form.fields().map(setting).collect())
}

/// The names of the fields of a form that can have several values (XEP-0004 3.3).
fn fields_of_several(query: &Element) -> Vec<String> {
    let form = query.child("x", ns::DATA_FORMS);
    let fields = form.iter().flat_map(|form| form.children());
    let several = fields.filter(|field| field.attribute("type").is_some_and(|kind| kind.ends_with("-multi")));
    several.filter_map(|field| field.attribute("var").map(ToOwned::to_owned)).collect()
}

/// The form with only these settings.
pub(super) async fn configuration(
    context: &Context,
    room: &BareJid,
    changes: &[Change],
) -> Result<Element, ControlError> {
    let known = settings(context, room).await?;
    let mut fields = Vec::new();
    for Change { name, value } in changes {
        let Some(setting) = known.get(name) else {
            let names: Vec<&str> = known.keys().map(String::as_str).collect();
            let message = format!("a room has no setting {name}; it has: {}", names.join(", "));
            return Err(ControlError::refused(message));
        };
        let values = match setting.takes_several {
            true => value.split(',').map(str::trim).filter(|value| !value.is_empty()).collect(),
            false => vec![value.as_str()],
        };
        fields.push(Field { name: &setting.name, values, ..Field::default() });
    }
    let form = forms::write("submit", ns::MUC_ROOMCONFIG, fields);
    Ok(ElementBuilder::new("query", ns::MUC_OWNER).child(form.root()).build())
}
