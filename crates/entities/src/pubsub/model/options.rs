//! The options of a node's configuration (XEP-0060 8.2, 16.4.4). One table has the possible values of each option, in
//! a person's account and at a publish-subscribe service.
//!
//! Values are normalised when they are read. So `true` equals `1`, and a number above the limit equals `max`.

use crate::stanza::xep_0004_forms::boolean;
use std::borrow::Cow;
use stentor_xmpp::Jid;

/// Items of a node that keeps as many as possible.
pub(crate) const ITEMS_MAX: u32 = 10_000;
/// Bytes of one payload. By default, a stanza can have 64 KiB more. So a payload that is a little too long still gets an
/// error, and does not end the stream.
pub(crate) const PAYLOAD_MAX: u32 = 192 * 1024;
/// The longest lifetime of an item in seconds: ten years.
const EXPIRY_MAX: u32 = 315_360_000;
/// Characters of a text. It is also the limit for the texts in a list.
const TEXT_MAX: usize = 1_024;
/// Characters of a description.
const DESCRIPTION_MAX: usize = 8_192;
/// Values in a list.
const TEXTS_MAX: usize = 256;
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
    Boolean,
    /// A boolean that is always off here.
    Off,
    /// A number, or `max`. A greater number is treated as `max`.
    Count(u32),
    OneOf(&'static [&'static str]),
    /// A text of at most so many characters.
    Text(usize),
    /// A language tag.
    Language,
    /// Several addresses.
    Jids,
    /// Several groups of the owner's roster.
    Groups,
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
            Kind::Off | Kind::Text(_) | Kind::Language | Kind::Jids | Kind::Groups => &[],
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

pub(super) const OPTIONS: &[Row] = &[
    both("title", Kind::Text(TEXT_MAX), "", "A short name for the node"),
    both("description", Kind::Text(DESCRIPTION_MAX), "", "A description of the node"),
    both("type", Kind::Text(TEXT_MAX), "", "The namespace of what is published here"),
    both("language", Kind::Language, "", "The language of what is published here"),
    both("contact", Kind::Jids, "", "Whom to ask"),
    Row(
        "access_model",
        Kind::OneOf(&["open", "presence", "roster", "whitelist"]),
        Kind::OneOf(&["open", "presence", "roster", "authorize", "whitelist"]),
        "presence",
        "Who may read",
    ),
    both(
        "roster_groups_allowed",
        Kind::Groups,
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
    both("subscribe", Kind::Boolean, "1", "Let people subscribe"),
    both("persist_items", Kind::Boolean, "1", "Keep items"),
    both("max_items", Kind::Count(ITEMS_MAX), "1", "Items to keep"),
    both(
        "publish_node_full",
        Kind::OneOf(&["retract-oldest", "discard-oldest", "reject"]),
        "",
        "What to do when the node is full",
    ),
    both("max_payload_size", Kind::Count(PAYLOAD_MAX), MAX, "Bytes of one item"),
    both("deliver_notifications", Kind::Boolean, "1", "Send notifications"),
    both("deliver_payloads", Kind::Boolean, "1", "Send items with their notifications"),
    both("notify_retract", Kind::Boolean, "1", "Send a notification when items are removed"),
    both("notify_delete", Kind::Boolean, "1", "Send a notification when the node is deleted"),
    both("notify_config", Kind::Boolean, "0", "Send a notification when the configuration changes"),
    both("notify_sub", Kind::Boolean, "0", "Notify owners when somebody subscribes or unsubscribes"),
    both("itemreply", Kind::OneOf(&["owner", "publisher"]), "", "Whom items name as their publisher"),
    both(
        "send_last_published_item",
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
    both("purge_offline", Kind::Off, "0", "Remove the items when their publisher goes offline"),
    both("item_expire", Kind::Count(EXPIRY_MAX), MAX, "Seconds until an item is removed"),
];

/// Registered options for things that no node here does, with the values that ask for none of it. Publishing options may
/// have these values.
const UNUSED: &[(&str, &[&str])] = &[
    ("presence_based_delivery", &["0", "false"]),
    ("tempsub", &["0", "false"]),
    ("node_type", &["leaf"]),
    ("collection", &[]),
    ("body_xslt", &[]),
    ("dataform_xslt", &[]),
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
    /// This option cannot have the value.
    Value(&'static str, Home),
}

pub(super) fn row(name: &str) -> Option<&'static Row> {
    OPTIONS.iter().find(|row| row.0 == name)
}

/// True if the values ask for nothing that a node lacks, although the table does not have the option.
pub(super) fn asks_for_nothing(name: &str, values: &[String]) -> bool {
    let harmless = UNUSED.iter().find(|(unused, _)| *unused == name).map(|(_, harmless)| harmless);
    harmless.is_some_and(|harmless| {
        values.iter().all(|value| value.is_empty() || harmless.contains(&value.trim()))
    })
}

/// The values that an option can have, in words.
pub(super) fn rule(name: &str, home: Home) -> Option<String> {
    let values = match row(name)?.kind(home) {
        Kind::Boolean => "true or false".to_owned(),
        Kind::Off => "false".to_owned(),
        Kind::Count(_) => format!("a number, or {MAX}"),
        Kind::OneOf(options) => options.join(" or "),
        Kind::Text(max) => format!("a text of at most {max} characters"),
        Kind::Language => format!("a text of at most {TEXT_MAX} characters"),
        Kind::Jids => format!("at most {TEXTS_MAX} XMPP addresses"),
        Kind::Groups => format!("at most {TEXTS_MAX} names of at most {TEXT_MAX} characters"),
    };
    Some(format!("pubsub#{name} must be {values}."))
}

/// The values in the normal form, in which they are stored and compared.
pub(super) fn normalised(row: &Row, home: Home, values: &[String]) -> Result<Vec<Text>, Unfit> {
    let value = values.first().map_or("", |value| value.trim());
    let unfit = Unfit::Value(row.0, home);
    let is_within = |value: &str, max| value.chars().count() <= max;
    let list = |is_fit: &dyn Fn(&str) -> bool| {
        let values = values.iter().filter(|value| !value.is_empty());
        let is_fit = values.clone().count() <= TEXTS_MAX && values.clone().all(|value| is_fit(value));
        if is_fit { Ok(values.map(|value| Cow::Owned(value.clone())).collect()) } else { Err(unfit) }
    };
    let one: Text = match row.kind(home) {
        Kind::Jids => return list(&|value| Jid::parse(value).is_ok()),
        Kind::Groups => return list(&|value| is_within(value, TEXT_MAX)),
        // The text of XEP-0060 allows `none` for this option, but the registry does not have it, so forms do not offer it.
        _ if row.0 == "itemreply" && value == "none" => return Ok(Vec::new()),
        _ if value.is_empty() && row.3.is_empty() => return Ok(Vec::new()),
        Kind::Text(max) if is_within(value, max) => Cow::Owned(value.to_owned()),
        Kind::Language if is_within(value, TEXT_MAX) => Cow::Owned(value.to_owned()),
        Kind::Boolean if boolean(value) == Some(true) => "1".into(),
        Kind::Boolean | Kind::Off if boolean(value) == Some(false) => "0".into(),
        Kind::Text(_) | Kind::Language | Kind::Boolean | Kind::Off => return Err(unfit),
        Kind::Count(_) if value == MAX => MAX.into(),
        Kind::Count(most) => match value.parse::<u64>() {
            Ok(count) if count >= u64::from(most) => MAX.into(),
            Ok(count) => count.to_string().into(),
            Err(_) => return Err(unfit),
        },
        Kind::OneOf(options) => match options.iter().find(|option| **option == value) {
            Some(option) => Cow::Borrowed(*option),
            None if row.0 == "access_model" => return Err(Unfit::AccessModel),
            None => return Err(unfit),
        },
    };
    Ok(vec![one])
}
