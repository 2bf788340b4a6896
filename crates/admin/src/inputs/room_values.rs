//! The settings of a room as typed keys. They have the names that `NAME=VALUE` has.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

#[derive(Clone, Copy)]
enum RoomSettingKind {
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
const ROLES: RoomSettingKind = RoomSettingKind::Choices(&["visitor", "participant", "moderator"]);

/// The name, the label and the kind of each, in the order of forms. A test compares this with a room's own form.
const SETTINGS: &[(&str, &str, RoomSettingKind)] = &[
    ("roomname", "Name", RoomSettingKind::Text),
    ("roomdesc", "Description", RoomSettingKind::Text),
    ("passwordprotectedroom", "A password is required to join", RoomSettingKind::Flag),
    ("roomsecret", "New password", RoomSettingKind::Secret),
    ("pubsub", "URI of the PubSub node or space that belongs to the room", RoomSettingKind::Text),
    ("membersonly", "Only members may enter", RoomSettingKind::Flag),
    ("publicroom", "Listed in the public room directory", RoomSettingKind::Flag),
    ("allowinvites", "Members may invite others", RoomSettingKind::Flag),
    ("moderatedroom", "Only people with voice may speak", RoomSettingKind::Flag),
    ("changesubject", "Participants may change the subject", RoomSettingKind::Flag),
    ("persistentroom", "Persistent (kept when everybody has left)", RoomSettingKind::Flag),
    ("enablearchiving", "Messages are archived", RoomSettingKind::Flag),
    (
        "archivedays",
        "Days to keep archived messages (0: the server's retention period)",
        RoomSettingKind::Number,
    ),
    ("maxhistoryfetch", "History messages shown on joining", RoomSettingKind::Number),
    ("whois", "Who sees the addresses of occupants", RoomSettingKind::Choice(&["moderators", "anyone"])),
    (
        "allowpm",
        "Who may send private messages",
        RoomSettingKind::Choice(&["anyone", "participants", "moderators", "none"]),
    ),
    ("maxusers", "Maximum number of occupants (0: no limit)", RoomSettingKind::Limit),
    (
        "presencemax",
        "Maximum number of visible occupants, besides moderators (0: all)",
        RoomSettingKind::Number,
    ),
    ("presencebroadcast", "Roles whose presence others see", ROLES),
    ("getmemberlist", "Roles that may read the list of members", ROLES),
    ("lang", "Language of the discussion", RoomSettingKind::Text),
    ("forwardmentions", "Absent members receive messages that mention them", RoomSettingKind::Flag),
    ("subscribemembers", "Members receive messages without joining the room", RoomSettingKind::Flag),
    ("hidehistory", "New members cannot read earlier messages", RoomSettingKind::Flag),
    ("readonly", "Closed (nobody can write)", RoomSettingKind::Flag),
    ("silentchanges", "Members get no notice when they are added or removed", RoomSettingKind::Flag),
    ("fixednicknames", "People cannot choose their nicknames", RoomSettingKind::Flag),
    ("postnickname", "Nickname reserved for posts through the API", RoomSettingKind::Text),
    ("findnickname", "A nickname that is taken is replaced by a similar one", RoomSettingKind::Flag),
    ("avatarpresence", "The room's picture is also announced by presence", RoomSettingKind::Flag),
];

/// The number of settings at the start of `SETTINGS` that have no default.
const SETTINGS_WITHOUT_DEFAULT: usize = 5;

impl RoomSettingKind {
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
            Self::Number | Self::Limit => "a whole number, 0 or greater".to_owned(),
            Self::Choice(words) => format!("one of {}", words.join(", ")),
            Self::Choices(words) => format!("a list of {}", words.join(", ")),
        }
    }

    /// The value as `NAME=VALUE` has it. `None` if it has another type.
    fn format_value(self, value: &Value) -> Option<String> {
        Some(match self {
            Self::Text | Self::Secret => value.as_str()?.to_owned(),
            Self::Flag => u8::from(value.as_bool()?).to_string(),
            Self::Limit if value == 0 => "none".to_owned(),
            Self::Number | Self::Limit => value.as_u64()?.to_string(),
            Self::Choice(words) => value.as_str().filter(|word| words.contains(word))?.to_owned(),
            Self::Choices(words) => {
                let chosen = value.as_array()?.iter().map(|word| Self::Choice(words).format_value(word));
                chosen.collect::<Option<Vec<_>>>()?.join(",")
            }
        })
    }

    fn parse_value(self, text: &str) -> Value {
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
    fn known_settings() -> impl Iterator<Item = (&'static str, &'static str, RoomSettingKind)> {
        SETTINGS.iter().copied().skip(if IS_DEFAULT { SETTINGS_WITHOUT_DEFAULT } else { 0 })
    }

    /// The names of all settings.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        Self::known_settings().map(|(name, ..)| name)
    }

    /// The settings that have these texts.
    pub(crate) fn from_texts(texts: &BTreeMap<String, String>) -> Self {
        let value = |(name, _, kind): (&str, _, RoomSettingKind)| {
            Some((name.to_owned(), kind.parse_value(texts.get(name)?)))
        };
        Self(Self::known_settings().filter_map(value).collect())
    }

    /// Each name with its value as text.
    pub(crate) fn texts(&self) -> impl Iterator<Item = (&'static str, String)> {
        Self::known_settings()
            .filter_map(|(name, _, kind)| Some((name, kind.format_value(self.0.get(name)?)?)))
    }
}

impl<const IS_DEFAULT: bool> TryFrom<Map<String, Value>> for RoomValues<IS_DEFAULT> {
    type Error = String;

    fn try_from(values: Map<String, Value>) -> Result<Self, String> {
        for (name, value) in &values {
            let known = Self::known_settings().find(|(known, ..)| known == name);
            let (.., kind) =
                known.ok_or_else(|| format!("unknown field `{name:.64}`; check its spelling"))?;
            kind.format_value(value).ok_or_else(|| format!("{name}: expected {}", kind.expected()))?;
        }
        Ok(Self(values))
    }
}

impl<const IS_DEFAULT: bool> JsonSchema for RoomValues<IS_DEFAULT> {
    fn schema_name() -> Cow<'static, str> {
        if IS_DEFAULT { "RoomDefaultValues" } else { "RoomValues" }.into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let property = |(position, (name, label, kind)): (usize, (&str, &str, RoomSettingKind))| {
            let mut schema = kind.schema();
            if let Value::Object(schema) = &mut schema {
                schema.extend([
                    ("description".to_owned(), label.into()),
                    ("x-setting".to_owned(), position.into()),
                ]);
            }
            (name.to_owned(), schema)
        };
        let properties: Map<_, _> = Self::known_settings().enumerate().map(property).collect();
        json_schema!({ "type": "object", "properties": properties })
    }
}
