//! The settings of a room as typed keys. They have the names that `NAME=VALUE` has.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

#[derive(Clone, Copy)]
enum Kind {
    Text,
    Secret,
    Flag,
    Number,
    /// A number, for which the room's form has `none` instead of 0.
    Limit,
    Choice(&'static [&'static str]),
    Choices(&'static [&'static str]),
}

/// In the order in which a room writes them.
const ROLES: Kind = Kind::Choices(&["visitor", "participant", "moderator"]);

/// The name, the label and the kind of each, in the order of forms. A test compares this with a room's own form.
const SETTINGS: &[(&str, &str, Kind)] = &[
    ("roomname", "Name", Kind::Text),
    ("roomdesc", "Description", Kind::Text),
    ("passwordprotectedroom", "A password is needed to enter", Kind::Flag),
    ("roomsecret", "New password", Kind::Secret),
    ("membersonly", "Only members may enter", Kind::Flag),
    ("publicroom", "Listed for everybody", Kind::Flag),
    ("allowinvites", "Members may invite others", Kind::Flag),
    ("moderatedroom", "Only people with voice may speak", Kind::Flag),
    ("changesubject", "Participants may change the subject", Kind::Flag),
    ("persistentroom", "Stays when everybody has left", Kind::Flag),
    ("enablearchiving", "Messages are archived", Kind::Flag),
    (
        "archivedays",
        "Days for which messages are archived (0: as long as the server keeps them)",
        Kind::Number,
    ),
    ("maxhistoryfetch", "Earlier messages shown on entering", Kind::Number),
    ("whois", "Who sees the addresses of occupants", Kind::Choice(&["moderators", "anyone"])),
    (
        "allowpm",
        "Who may send private messages",
        Kind::Choice(&["anyone", "participants", "moderators", "none"]),
    ),
    ("maxusers", "Occupants at most (0: no limit)", Kind::Limit),
    ("presencemax", "Occupants whom others see, beside moderators (0: all)", Kind::Number),
    ("presencebroadcast", "Roles whose presence others see", ROLES),
    ("getmemberlist", "Roles that may read the list of members", ROLES),
    ("lang", "Language of the discussion", Kind::Text),
    ("forwardmentions", "Absent members get the messages that mention them", Kind::Flag),
    ("subscribemembers", "Members get the messages without being in the room", Kind::Flag),
    ("findnickname", "A nickname that is taken is replaced by a similar one", Kind::Flag),
    ("avatarpresence", "The room's picture is also announced by presence", Kind::Flag),
];

/// The first so many settings have no default.
const OF_ONE_ROOM: usize = 4;

impl Kind {
    fn schema(self) -> Value {
        match self {
            Self::Text => json!({ "type": "string" }),
            Self::Secret => json!({ "type": "string", "format": "password" }),
            Self::Flag => json!({ "type": "boolean" }),
            Self::Number | Self::Limit => json!({ "type": "integer", "minimum": 0 }),
            Self::Choice(words) => json!({ "type": "string", "enum": words }),
            Self::Choices(words) => json!({ "type": "array", "items": Self::Choice(words).schema() }),
        }
    }

    fn expected(self) -> String {
        match self {
            Self::Text | Self::Secret => "a string".to_owned(),
            Self::Flag => "true or false".to_owned(),
            Self::Number | Self::Limit => "a whole number, from 0".to_owned(),
            Self::Choice(words) => format!("one of {}", words.join(", ")),
            Self::Choices(words) => format!("a list of {}", words.join(", ")),
        }
    }

    /// The value as `NAME=VALUE` has it. `None` if it has another type.
    fn text(self, value: &Value) -> Option<String> {
        Some(match self {
            Self::Text | Self::Secret => value.as_str()?.to_owned(),
            Self::Flag => u8::from(value.as_bool()?).to_string(),
            Self::Limit if value == 0 => "none".to_owned(),
            Self::Number | Self::Limit => value.as_u64()?.to_string(),
            Self::Choice(words) => value.as_str().filter(|word| words.contains(word))?.to_owned(),
            Self::Choices(words) => {
                let chosen = value.as_array()?.iter().map(|word| Self::Choice(words).text(word));
                chosen.collect::<Option<Vec<_>>>()?.join(",")
            }
        })
    }

    fn value(self, text: &str) -> Value {
        match self {
            Self::Text | Self::Secret | Self::Choice(_) => text.into(),
            Self::Flag => (text == "1").into(),
            Self::Number | Self::Limit => text.parse::<u64>().unwrap_or(0).into(),
            Self::Choices(_) => text.split(',').map(str::trim).filter(|word| !word.is_empty()).collect(),
        }
    }
}

/// Some settings of a room, or with `IS_DEFAULT` of new rooms. An input has them beside its other keys, and this type
/// refuses the unknown ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub struct RoomValues<const IS_DEFAULT: bool = false>(Map<String, Value>);

impl<const IS_DEFAULT: bool> RoomValues<IS_DEFAULT> {
    fn known() -> impl Iterator<Item = (&'static str, &'static str, Kind)> {
        SETTINGS.iter().copied().skip(if IS_DEFAULT { OF_ONE_ROOM } else { 0 })
    }

    /// The settings that have these texts.
    pub(crate) fn of(texts: &BTreeMap<String, String>) -> Self {
        let value = |(name, _, kind): (&str, _, Kind)| Some((name.to_owned(), kind.value(texts.get(name)?)));
        Self(Self::known().filter_map(value).collect())
    }

    /// Each name with its value as text.
    pub(crate) fn texts(&self) -> impl Iterator<Item = (&'static str, String)> {
        Self::known().filter_map(|(name, _, kind)| Some((name, kind.text(self.0.get(name)?)?)))
    }
}

impl<const IS_DEFAULT: bool> TryFrom<Map<String, Value>> for RoomValues<IS_DEFAULT> {
    type Error = String;

    fn try_from(values: Map<String, Value>) -> Result<Self, String> {
        for (name, value) in &values {
            let known = Self::known().find(|(known, ..)| known == name);
            let (.., kind) = known.ok_or_else(|| format!("unknown field `{name:.64}`"))?;
            kind.text(value).ok_or_else(|| format!("{name}: expected {}", kind.expected()))?;
        }
        Ok(Self(values))
    }
}

impl<const IS_DEFAULT: bool> JsonSchema for RoomValues<IS_DEFAULT> {
    fn schema_name() -> Cow<'static, str> {
        if IS_DEFAULT { "RoomDefaultValues" } else { "RoomValues" }.into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let property = |(place, (name, label, kind)): (usize, (&str, &str, Kind))| {
            let mut schema = kind.schema();
            if let Value::Object(schema) = &mut schema {
                schema.extend([
                    ("description".to_owned(), label.into()),
                    ("x-setting".to_owned(), place.into()),
                ]);
            }
            (name.to_owned(), schema)
        };
        let properties: Map<_, _> = Self::known().enumerate().map(property).collect();
        json_schema!({ "type": "object", "properties": properties })
    }
}
