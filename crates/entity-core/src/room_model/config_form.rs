//! The form of a room's configuration (XEP-0045 10.2). One table has a line for each field, and is also used for
//! imports. `muc#roomconfig_enablelogging` is absent, since no discussions are published.

use super::config::{HISTORY_MAX, PrivateMessagePolicy, RoomConfig, VISIBLE_LIMIT};
use super::privileges::OccupantRole;
use crate::stanza::xep_0004_forms::{FormField, FormOption, SubmittedForm, parse_bool};
use std::collections::BTreeSet;
use stentor_xmpp::{StanzaCondition, StanzaError};

/// Days for which a room may keep messages: a century.
const ARCHIVE_DAYS_MAX: usize = 36_500;
/// Characters of a text in the form.
const TEXT_MAX: usize = 1_024;
/// The prefix of fields that no specification defines (XEP-0068 3.4).
pub const OWN_FIELDS: &str = "{urn:stentor:room-config:0}";

/// How the value of a field is read and written.
enum FieldAccessor {
    Text(fn(&mut RoomConfig) -> &mut String),
    Secret(fn(&mut RoomConfig) -> &mut String),
    Flag(fn(&mut RoomConfig) -> &mut bool),
    Number(fn(&mut RoomConfig) -> &mut usize, usize),
    Limit(fn(&mut RoomConfig) -> &mut Option<usize>),
    Roles(fn(&mut RoomConfig) -> &mut BTreeSet<OccupantRole>),
    Senders,
    Whois,
}

/// The form: the name of each field, its label, and its value in [`RoomConfig`].
const FIELDS: &[(&str, &str, FieldAccessor)] = &[
    ("muc#roomconfig_roomname", "Name", FieldAccessor::Text(|config| &mut config.name)),
    ("muc#roomconfig_roomdesc", "Description", FieldAccessor::Text(|config| &mut config.description)),
    ("muc#roomconfig_lang", "Language of the discussion", FieldAccessor::Text(|config| &mut config.language)),
    (
        "muc#roomconfig_changesubject",
        "Participants may change the subject",
        FieldAccessor::Flag(|config| &mut config.is_subject_open),
    ),
    (
        "{urn:stentor:room-config:0}findnickname",
        "Assign a similar nickname if the requested one is taken",
        FieldAccessor::Flag(|config| &mut config.finds_nicknames),
    ),
    (
        "muc#roomconfig_allowinvites",
        "Members may invite others to a members-only room",
        FieldAccessor::Flag(|config| &mut config.members_invite),
    ),
    ("muc#roomconfig_allowpm", "Who may send private messages", FieldAccessor::Senders),
    (
        "muc#roomconfig_maxusers",
        "Maximum number of occupants",
        FieldAccessor::Limit(|config| &mut config.occupants_max),
    ),
    (
        "muc#roomconfig_presencebroadcast",
        "Roles whose presence others see",
        FieldAccessor::Roles(|config| &mut config.shown_roles),
    ),
    (
        "{urn:stentor:room-config:0}presencemax",
        "Maximum number of occupants shown in a large room, besides moderators (0: all)",
        FieldAccessor::Number(|config| &mut config.shown_max, VISIBLE_LIMIT),
    ),
    (
        "muc#roomconfig_getmemberlist",
        "Roles that may read the list of members",
        FieldAccessor::Roles(|config| &mut config.list_readers),
    ),
    (
        "muc#roomconfig_publicroom",
        "List the room publicly",
        FieldAccessor::Flag(|config| &mut config.is_public),
    ),
    (
        "muc#roomconfig_persistentroom",
        "Persistent (keep the room when everyone has left)",
        FieldAccessor::Flag(|config| &mut config.is_persistent),
    ),
    (
        "muc#roomconfig_moderatedroom",
        "Moderated (only occupants with voice may speak)",
        FieldAccessor::Flag(|config| &mut config.is_moderated),
    ),
    (
        "muc#roomconfig_membersonly",
        "Only members may enter",
        FieldAccessor::Flag(|config| &mut config.is_members_only),
    ),
    (
        "muc#roomconfig_passwordprotectedroom",
        "Require a password",
        FieldAccessor::Flag(|config| &mut config.is_password_protected),
    ),
    ("muc#roomconfig_roomsecret", "The password", FieldAccessor::Secret(|config| &mut config.password)),
    ("muc#roomconfig_whois", "Who sees the addresses of occupants", FieldAccessor::Whois),
    (
        "muc#maxhistoryfetch",
        "Maximum number of history messages sent on joining",
        FieldAccessor::Number(|config| &mut config.history_max, HISTORY_MAX),
    ),
    (
        "muc#roomconfig_enablearchiving",
        "Messages are archived",
        FieldAccessor::Flag(|config| &mut config.is_archived),
    ),
    (
        "muc#roomconfig_forwardmentions",
        "Notify absent members when they are mentioned",
        FieldAccessor::Flag(|config| &mut config.forwards_mentions),
    ),
    (
        "{urn:stentor:room-config:0}avatarpresence",
        "The room's picture is also announced by presence",
        FieldAccessor::Flag(|config| &mut config.announces_picture),
    ),
    (
        "{urn:stentor:room-config:0}archivedays",
        "Days to keep archived messages (0: as long as the server keeps them)",
        FieldAccessor::Number(|config| &mut config.archive_days, ARCHIVE_DAYS_MAX),
    ),
    (
        "{urn:stentor:room-config:0}subscribemembers",
        "Members receive messages without joining (MucSub)",
        FieldAccessor::Flag(|config| &mut config.subscribes_members),
    ),
    (
        "{urn:stentor:room-config:0}hidehistory",
        "New members cannot read earlier messages",
        FieldAccessor::Flag(|config| &mut config.hides_history),
    ),
    (
        "{urn:stentor:room-config:0}readonly",
        "Closed (nobody can write)",
        FieldAccessor::Flag(|config| &mut config.is_read_only),
    ),
    (
        "{urn:stentor:room-config:0}silentchanges",
        "Members get no notice when they are added or removed",
        FieldAccessor::Flag(|config| &mut config.has_silent_changes),
    ),
    (
        "{urn:stentor:room-config:0}fixednicknames",
        "People cannot choose their nicknames",
        FieldAccessor::Flag(|config| &mut config.has_fixed_nicknames),
    ),
    (
        "{urn:stentor:room-config:0}postnickname",
        "Nickname reserved for posts through the API",
        FieldAccessor::Text(|config| &mut config.post_nickname),
    ),
    (
        "muc#roomconfig_pubsub",
        "The URI of the room's PubSub node or space",
        FieldAccessor::Text(|config| &mut config.node_uri),
    ),
];

const SENDERS: &[FormOption<'_>] = &[
    ("anyone", "Anyone"),
    ("participants", "Participants and moderators"),
    ("moderators", "Only moderators"),
    ("none", "Nobody"),
];
const LIMITS: &[FormOption<'_>] =
    &[("10", "10"), ("30", "30"), ("100", "100"), ("300", "300"), ("1000", "1000"), ("none", "No limit")];
const ROLES: &[FormOption<'_>] =
    &[("moderator", "Moderators"), ("participant", "Participants"), ("visitor", "Visitors")];
const WHOIS: &[FormOption<'_>] = &[("moderators", "Only moderators"), ("anyone", "Anyone")];

/// A field of the form with its current value.
#[derive(Clone, Debug)]
pub struct RoomConfigField {
    /// The field's `var`.
    pub name: &'static str,
    /// The field's type (XEP-0004 3.3).
    pub kind: &'static str,
    /// The text that people read.
    pub label: &'static str,
    /// The values from which a list lets people choose.
    pub options: &'static [FormOption<'static>],
    /// The current values.
    pub values: Vec<String>,
}

impl RoomConfigField {
    /// The field as it is written to a form.
    pub fn field(&self) -> FormField<'_> {
        let Self { name, kind, label, options, values } = self;
        let values = values.iter().map(String::as_str).collect();
        FormField { name, kind, label, options, values, is_required: false }
    }
}

impl FieldAccessor {
    fn kind(&self) -> &'static str {
        match self {
            Self::Text(_) | Self::Number(..) => "text-single",
            Self::Secret(_) => "text-private",
            Self::Flag(_) => "boolean",
            Self::Limit(_) | Self::Senders | Self::Whois => "list-single",
            Self::Roles(_) => "list-multi",
        }
    }

    fn options(&self) -> &'static [FormOption<'static>] {
        match self {
            Self::Senders => SENDERS,
            Self::Limit(_) => LIMITS,
            Self::Roles(_) => ROLES,
            Self::Whois => WHOIS,
            _ => &[],
        }
    }

    fn get(&self, config: &mut RoomConfig) -> Vec<String> {
        let one = match self {
            Self::Text(of) | Self::Secret(of) => of(config).clone(),
            Self::Flag(of) => u8::from(*of(config)).to_string(),
            Self::Number(of, _) => of(config).to_string(),
            Self::Limit(of) => of(config).map_or("none".to_owned(), |limit| limit.to_string()),
            Self::Roles(of) => return of(config).iter().map(|role| role.name().to_owned()).collect(),
            Self::Senders => config.private_messages.name().to_owned(),
            Self::Whois => if config.is_non_anonymous { "anyone" } else { "moderators" }.to_owned(),
        };
        vec![one]
    }

    /// The values that the field accepts, in words.
    fn describe_allowed_values(&self) -> String {
        match self {
            Self::Text(_) | Self::Secret(_) => format!("at most {TEXT_MAX} characters"),
            Self::Flag(_) => "0 or 1".to_owned(),
            Self::Number(_, max) => format!("a number from 0 to {max}"),
            Self::Limit(_) => "a number above 0, or none".to_owned(),
            Self::Roles(_) | Self::Senders | Self::Whois => {
                self.options().iter().map(|(value, _)| *value).collect::<Vec<_>>().join(", ")
            }
        }
    }

    /// Sets the value of the field. `None` if the values are invalid.
    fn set(&self, config: &mut RoomConfig, values: &[String]) -> Option<()> {
        let first = values.first().map_or("", String::as_str);
        match self {
            Self::Text(of) | Self::Secret(of) if first.chars().count() <= TEXT_MAX => {
                *of(config) = first.to_owned()
            }
            Self::Text(_) | Self::Secret(_) => return None,
            Self::Flag(of) => *of(config) = parse_bool(first)?,
            Self::Number(of, max) => {
                *of(config) = first.trim().parse().ok().filter(|number| number <= max)?
            }
            Self::Limit(of) if matches!(first, "none" | "") => *of(config) = None,
            Self::Limit(of) => *of(config) = Some(first.trim().parse().ok().filter(|limit| *limit > 0)?),
            Self::Roles(of) => {
                let roles: Option<BTreeSet<OccupantRole>> =
                    values.iter().map(|name| OccupantRole::from_name(name)).collect();
                *of(config) = roles?.into_iter().filter(|role| *role != OccupantRole::None).collect();
            }
            Self::Senders => {
                config.private_messages = match first {
                    "anyone" => PrivateMessagePolicy::Anyone,
                    "participants" => PrivateMessagePolicy::Participants,
                    "moderators" => PrivateMessagePolicy::Moderators,
                    "none" => PrivateMessagePolicy::None,
                    _ => return None,
                }
            }
            Self::Whois => {
                config.is_non_anonymous = WHOIS.iter().position(|(value, _)| *value == first)? == 1
            }
        }
        Some(())
    }
}

impl RoomConfig {
    /// The fields of the form with their current values.
    pub fn fields(&self) -> Vec<RoomConfigField> {
        let mut config = self.clone();
        let field = |(name, label, field_accessor): &'static (&str, &str, FieldAccessor)| {
            let values = field_accessor.get(&mut config);
            let options = field_accessor.options();
            // XEP-0004 3.3: the value of a list must be one of its options. But the command line can set any number
            // of occupants.
            let is_listed = values.iter().all(|value| options.iter().any(|(option, _)| option == value));
            match field_accessor {
                FieldAccessor::Limit(_) if !is_listed => {
                    RoomConfigField { name, kind: "text-single", label, values, options: &[] }
                }
                _ => RoomConfigField { name, kind: field_accessor.kind(), label, values, options },
            }
        };
        FIELDS.iter().map(field).collect()
    }

    /// This configuration with the values of a form. Fields that the form omits stay.
    ///
    /// # Errors
    /// `not-acceptable`: a value is invalid, or the required password is empty (10.1.3).
    pub fn with_form(&self, form: &SubmittedForm) -> Result<Self, StanzaError> {
        let not_acceptable = |text: String| StanzaError::new(StanzaCondition::NotAcceptable).with_text(text);
        let mut config = self.clone();
        // The password turns the protection on or off, unless the same form decides that. Other servers have no such field.
        if let Some(password) = form.values("muc#roomconfig_roomsecret") {
            config.is_password_protected = password.first().is_some_and(|text| !text.is_empty());
        }
        for (var, label, value) in FIELDS {
            if let Some(values) = form.values(var) {
                let invalid = || {
                    not_acceptable(format!(
                        "The field \"{label}\" accepts {}.",
                        value.describe_allowed_values()
                    ))
                };
                value.set(&mut config, values).ok_or_else(invalid)?;
            }
        }
        if config.is_password_protected && config.password.is_empty() {
            return Err(not_acceptable(
                "The room requires a password, but the password is empty. Set one, or turn \
                 the requirement off."
                    .to_owned(),
            ));
        }
        Ok(config)
    }

    /// The configuration with the fields of an import. A field that does not fit keeps its default, and is noted.
    pub fn from_import(fields: &stentor_transfer::TransferFormFields, notes: &mut Vec<String>) -> Self {
        let mut config = Self::default();
        for (name, values) in fields {
            match FIELDS.iter().find(|(known, ..)| known == name) {
                Some((.., value)) if value.set(&mut config, values).is_some() => {}
                Some((.., value)) => notes.push(format!(
                    "{name} keeps its default, because it only accepts {}",
                    value.describe_allowed_values()
                )),
                None => notes.push(format!("the option {name} is not supported")),
            }
        }
        if config.is_password_protected && config.password.is_empty() {
            config.is_password_protected = false;
            config.is_members_only = true;
            notes.push("its password cannot be used, so the room is made members-only".to_owned());
        }
        config
    }
}

#[cfg(test)]
#[path = "config_form_tests.rs"]
mod tests;
