//! The options of a node's configuration (XEP-0060 8.2, 16.4.4). One table has the possible values of each option, in
//! a person's account and at a publish-subscribe service.
//!
//! Values are normalised when they are read. So `true` equals `1`, and a number above the limit equals `max`.

use crate::stanza::xep_0004_forms::boolean;
use std::borrow::Cow;

/// Items of a node that keeps as many as possible.
pub(crate) const ITEMS_MAX: u32 = 10_000;
/// Bytes of one payload. By default, a stanza can have 64 KiB more. So a payload that is a little too long still gets an
/// error, and does not end the stream.
pub(crate) const PAYLOAD_MAX: u32 = 192 * 1024;
/// The longest lifetime of an item in seconds: ten years.
const EXPIRY_MAX: u32 = 315_360_000;
/// Characters of a text. It is also the limit for the texts in a list.
const TEXT_MAX: usize = 1_024;
const TEXTS_MAX: usize = 64;
/// The value that means the greatest possible number.
pub(super) const MAX: &str = "max";

/// Where a node is. Some options exist in only one of these places.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Home {
    /// In an account (XEP-0163).
    Account,
    /// At a publish-subscribe service.
    Service,
}

/// The kind of value that an option has.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// There is no such option here.
    Absent,
    Boolean,
    /// A number, or `max`. A greater number is treated as `max`.
    Count(u32),
    OneOf(&'static [&'static str]),
    Text,
    Texts,
}

/// The name or a value of an option. It is a copy only if the table does not have the same text.
pub(super) type Text = Cow<'static, str>;

/// An option: its name after `pubsub#`, its kind in an account, its kind at a service, its default value, and its
/// meaning.
pub(super) struct Row(pub &'static str, pub Kind, pub Kind, pub &'static str, pub &'static str);

impl Row {
    pub(super) fn kind(&self, home: Home) -> Kind {
        match home {
            Home::Account => self.1,
            Home::Service => self.2,
        }
    }

    /// A value that was normalised before.
    pub(super) fn text(&self, value: Box<str>) -> Text {
        let options = [self.1, self.2].into_iter().flat_map(|kind| match kind {
            Kind::OneOf(options) => options,
            Kind::Boolean => &["0", "1"][..],
            Kind::Count(_) => &[MAX],
            Kind::Absent | Kind::Text | Kind::Texts => &[],
        });
        options
            .copied()
            .find(|option| **option == *value)
            .map_or_else(|| Cow::Owned(value.into()), Cow::Borrowed)
    }
}

const fn both(name: &'static str, kind: Kind, default: &'static str, label: &'static str) -> Row {
    Row(name, kind, kind, default, label)
}

const fn at_service(name: &'static str, kind: Kind, default: &'static str, label: &'static str) -> Row {
    Row(name, Kind::Absent, kind, default, label)
}

pub(super) const OPTIONS: &[Row] = &[
    both("title", Kind::Text, "", "A short name for the node"),
    both("description", Kind::Text, "", "A description of the node"),
    both("type", Kind::Text, "", "The namespace of what is published here"),
    at_service("language", Kind::Text, "", "The language of what is published here"),
    at_service("contact", Kind::Texts, "", "Whom to ask"),
    Row(
        "access_model",
        Kind::OneOf(&["open", "presence", "roster", "whitelist"]),
        Kind::OneOf(&["open", "presence", "roster", "authorize", "whitelist"]),
        "presence",
        "Who may read",
    ),
    both(
        "roster_groups_allowed",
        Kind::Texts,
        "",
        "Groups of the roster that may read, with the model roster",
    ),
    Row(
        "publish_model",
        Kind::OneOf(&["publishers"]),
        Kind::OneOf(&["publishers", "subscribers", "open"]),
        "publishers",
        "Who may publish",
    ),
    at_service("subscribe", Kind::Boolean, "1", "Let people subscribe"),
    both("persist_items", Kind::Boolean, "1", "Keep items"),
    both("max_items", Kind::Count(ITEMS_MAX), "1", "Items to keep"),
    at_service(
        "publish_node_full",
        Kind::OneOf(&["retract-oldest", "discard-oldest", "reject"]),
        "",
        "What to do when the node is full",
    ),
    at_service("max_payload_size", Kind::Count(PAYLOAD_MAX), MAX, "Bytes of one item"),
    both("deliver_notifications", Kind::Boolean, "1", "Send notifications"),
    both("deliver_payloads", Kind::Boolean, "1", "Send items with their notifications"),
    both("notify_retract", Kind::Boolean, "1", "Send a notification when items are removed"),
    both("notify_delete", Kind::Boolean, "1", "Send a notification when the node is deleted"),
    both("notify_config", Kind::Boolean, "0", "Send a notification when the configuration changes"),
    Row(
        "send_last_published_item",
        Kind::OneOf(&["never", "on_sub", "on_sub_and_presence"]),
        Kind::OneOf(&["never", "on_sub", "on_sub_and_presence"]),
        "on_sub_and_presence",
        "When to send the last item",
    ),
    Row(
        "notification_type",
        Kind::OneOf(&["headline"]),
        Kind::OneOf(&["headline", "normal"]),
        "headline",
        "The type of messages that carry notifications: normal ones wait for who is away",
    ),
    both("purge_offline", Kind::OneOf(&["0"]), "0", "Remove the items when their publisher goes offline"),
    Row("item_expire", Kind::OneOf(&[MAX]), Kind::Count(EXPIRY_MAX), MAX, "Seconds until an item is removed"),
];

/// Why an option was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unfit {
    /// The access model does not exist.
    AccessModel,
    /// The node would contain other nodes (XEP-0248).
    Collection,
    /// There is no such option.
    Unknown,
    /// Another option cannot have this value.
    Value,
}

pub(super) fn row(name: &str) -> Option<&'static Row> {
    OPTIONS.iter().find(|row| row.0 == name)
}

/// The values in the normal form, in which they are stored and compared.
pub(super) fn normalised(row: &Row, home: Home, values: &[String]) -> Result<Vec<Text>, Unfit> {
    let value = values.first().map_or("", |value| value.trim());
    let one: Text = match row.kind(home) {
        Kind::Absent => return Err(Unfit::Unknown),
        Kind::Texts => {
            let is_fit = values.len() <= TEXTS_MAX && values.iter().all(|value| value.len() <= TEXT_MAX);
            let values =
                values.iter().filter(|value| !value.is_empty()).map(|value| Cow::Owned(value.clone()));
            return if is_fit { Ok(values.collect()) } else { Err(Unfit::Value) };
        }
        Kind::Text if value.len() > TEXT_MAX => return Err(Unfit::Value),
        Kind::Text if value.is_empty() => return Ok(Vec::new()),
        Kind::Text => Cow::Owned(value.to_owned()),
        Kind::Boolean => match boolean(value) {
            Some(true) => "1".into(),
            Some(false) => "0".into(),
            None => return Err(Unfit::Value),
        },
        Kind::Count(_) if value == MAX => MAX.into(),
        Kind::Count(most) => match value.parse::<u64>() {
            Ok(count) if count >= u64::from(most) => MAX.into(),
            Ok(count) => count.to_string().into(),
            Err(_) => return Err(Unfit::Value),
        },
        Kind::OneOf(["0"]) if boolean(value) == Some(false) => "0".into(),
        Kind::OneOf(options) => match options.iter().find(|option| **option == value) {
            Some(option) => Cow::Borrowed(*option),
            None if row.0 == "access_model" => return Err(Unfit::AccessModel),
            None => return Err(Unfit::Value),
        },
    };
    Ok(vec![one])
}
