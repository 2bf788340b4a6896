//! The options of a node's configuration (XEP-0060 8.2, 16.4.4). One table has the possible values of each option, in
//! a person's account and at a publish-subscribe service.
//!
//! Values are normalised when they are read. So `true` equals `1`, and a number above the limit equals `max`.

use crate::stanza::xep_0004_forms::parse_bool;
use std::borrow::Cow;
use std::collections::BTreeMap;
use stentor_xmpp::Jid;

/// Items of a node that keeps as many as possible.
pub const ITEMS_MAX: u32 = 10_000;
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

pub(super) const WAKE: &str = "wake_subscribers";
pub(super) const REPORT: &str = "report_outcomes";
/// The options that XEP-0060 does not register, and the prefix of their names in a form (XEP-0068 3.4).
pub(super) const OWN_OPTIONS: [&str; 2] = [WAKE, REPORT];
const OWN_PREFIX: &str = "{urn:stentor:nodes:1}";

/// The values of options, by their short names.
pub type NodeOptionValues = BTreeMap<String, Vec<String>>;

/// The location of a node. Some options exist in only one of these locations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeHost {
    /// In an account (XEP-0163).
    Account,
    /// At a publish-subscribe service.
    Service,
}

/// The kind of value that an option has.
#[derive(Clone, Copy, Debug)]
pub(super) enum OptionType {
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
pub(super) type OptionText = Cow<'static, str>;

/// An option: its name after `pubsub#`, its kind in an account, its kind at a service, its default value, and its
/// meaning.
pub(super) struct OptionSpec(
    pub &'static str,
    pub OptionType,
    pub OptionType,
    pub &'static str,
    pub &'static str,
);

impl OptionSpec {
    pub(super) fn kind(&self, node_host: NodeHost) -> OptionType {
        match node_host {
            NodeHost::Account => self.1,
            NodeHost::Service => self.2,
        }
    }

    /// A value that was normalised before.
    pub(super) fn text(&self, value: Box<str>) -> OptionText {
        let options = [self.1, self.2].into_iter().flat_map(|option_type| match option_type {
            OptionType::OneOf(options) => options,
            OptionType::Boolean => &["0", "1"][..],
            OptionType::Count(_) => &[MAX],
            OptionType::Off
            | OptionType::Text(_)
            | OptionType::Language
            | OptionType::Jids
            | OptionType::Groups => &[],
        });
        options
            .copied()
            .find(|option| **option == *value)
            .map_or_else(|| Cow::Owned(value.into()), Cow::Borrowed)
    }
}

const fn common_option(
    name: &'static str,
    option_type: OptionType,
    default: &'static str,
    label: &'static str,
) -> OptionSpec {
    OptionSpec(name, option_type, option_type, default, label)
}

pub(super) const OPTIONS: &[OptionSpec] = &[
    common_option("title", OptionType::Text(TEXT_MAX), "", "A short name for the node"),
    common_option("description", OptionType::Text(DESCRIPTION_MAX), "", "A description of the node"),
    common_option("type", OptionType::Text(TEXT_MAX), "", "Type of the published data"),
    common_option("language", OptionType::Language, "", "Language of the published items"),
    common_option("contact", OptionType::Jids, "", "Contact addresses"),
    OptionSpec(
        "access_model",
        OptionType::OneOf(&["open", "presence", "roster", "whitelist"]),
        OptionType::OneOf(&["open", "presence", "roster", "authorize", "whitelist"]),
        "presence",
        "Who may read",
    ),
    common_option(
        "roster_groups_allowed",
        OptionType::Groups,
        "",
        "Roster groups that may read (for the access model roster)",
    ),
    OptionSpec(
        "publish_model",
        OptionType::OneOf(&["publishers"]),
        OptionType::OneOf(&["publishers", "subscribers", "open"]),
        "publishers",
        "Who may publish",
    ),
    common_option("subscribe", OptionType::Boolean, "1", "Allow subscriptions"),
    common_option("persist_items", OptionType::Boolean, "1", "Keep items"),
    common_option("max_items", OptionType::Count(ITEMS_MAX), "1", "Maximum number of items"),
    common_option(
        "publish_node_full",
        OptionType::OneOf(&["retract-oldest", "discard-oldest", "reject"]),
        "",
        "What to do when the node is full",
    ),
    common_option(
        "max_payload_size",
        OptionType::Count(PAYLOAD_MAX),
        MAX,
        "Maximum size of an item, in bytes",
    ),
    common_option("deliver_notifications", OptionType::Boolean, "1", "Send notifications"),
    common_option("deliver_payloads", OptionType::Boolean, "1", "Include payloads in notifications"),
    common_option("notify_retract", OptionType::Boolean, "1", "Send a notification when items are removed"),
    common_option("notify_delete", OptionType::Boolean, "1", "Send a notification when the node is deleted"),
    common_option(
        "notify_config",
        OptionType::Boolean,
        "0",
        "Send a notification when the configuration changes",
    ),
    common_option(
        "notify_sub",
        OptionType::Boolean,
        "0",
        "Notify owners when somebody subscribes or unsubscribes",
    ),
    common_option(
        "itemreply",
        OptionType::OneOf(&["owner", "publisher"]),
        "",
        "Who is shown as the publisher of an item",
    ),
    common_option(
        "send_last_published_item",
        OptionType::OneOf(&["never", "on_sub", "on_sub_and_presence"]),
        "on_sub_and_presence",
        "When to send the last item",
    ),
    OptionSpec(
        "notification_type",
        OptionType::OneOf(&["headline"]),
        OptionType::OneOf(&["headline", "normal"]),
        "headline",
        "Message type of notifications (normal messages are stored for offline users)",
    ),
    common_option(
        "purge_offline",
        OptionType::Off,
        "0",
        "Remove the items when their publisher goes offline",
    ),
    OptionSpec(
        "tempsub",
        OptionType::Off,
        OptionType::Boolean,
        "0",
        "End each subscription when its subscriber goes offline",
    ),
    common_option("item_expire", OptionType::Count(EXPIRY_MAX), MAX, "Seconds until an item is removed"),
    OptionSpec(
        WAKE,
        OptionType::Off,
        OptionType::Boolean,
        "0",
        "Wake sleeping apps for each stored notification",
    ),
    OptionSpec(
        REPORT,
        OptionType::Off,
        OptionType::Boolean,
        "0",
        "Report the outcome of each stored notification",
    ),
];

/// Registered options for things that no node here does, with the values that ask for none of it. Publishing options may
/// have these values.
const UNSUPPORTED: &[(&str, &[&str])] = &[
    ("presence_based_delivery", &["0", "false"]),
    ("node_type", &["leaf"]),
    ("collection", &[]),
    ("body_xslt", &[]),
    ("dataform_xslt", &[]),
];

/// Why an option was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeOptionError {
    /// The access model does not exist.
    AccessModel,
    /// The node would contain other nodes (XEP-0248).
    Collection,
    /// There is no such option.
    Unknown,
    /// This option cannot have the value.
    Value(&'static str, NodeHost),
}

pub(super) fn row(name: &str) -> Option<&'static OptionSpec> {
    OPTIONS.iter().find(|option_spec| option_spec.0 == name)
}

/// The name of an option's field in a form.
pub fn field_name(name: &str) -> String {
    if OWN_OPTIONS.contains(&name) { format!("{OWN_PREFIX}{name}") } else { format!("pubsub#{name}") }
}

/// The short name of the option with this field.
pub(super) fn short_name(field: &str) -> &str {
    match field.strip_prefix(OWN_PREFIX) {
        Some(name) if OWN_OPTIONS.contains(&name) => name,
        _ => field.trim_prefix("pubsub#"),
    }
}

/// Collects an operator's assignments. A repeated option adds a value to a list, and replaces any other value.
///
/// # Errors
/// The first name that is no option.
pub fn collect_options<'a>(
    assignments: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<NodeOptionValues, &'a str> {
    let mut options = NodeOptionValues::new();
    for (name, value) in assignments {
        let option_spec = row(short_name(name)).ok_or(name)?;
        let values = options.entry(option_spec.0.to_owned()).or_default();
        if !matches!(option_spec.kind(NodeHost::Service), OptionType::Jids | OptionType::Groups) {
            values.clear();
        }
        values.push(value.to_owned());
    }
    Ok(options)
}

/// True if zero has the effect of the option's default in the table: a node keeps at least one item, and items without a
/// lifetime do not expire. Zero is not refused, because other servers accept it.
pub(super) fn treats_zero_as_default(name: &str) -> bool {
    matches!(name, "max_items" | "item_expire")
}

/// The warning for an operator if a service would use another number than this one for an option. A number outside the
/// range is not refused, because a program cannot know each server's limits.
pub fn node_option_range_warning(name: &str, value: &str) -> Option<String> {
    let name = short_name(name);
    let OptionType::Count(most) = row(name)?.kind(NodeHost::Service) else { return None };
    let least = u64::from(name == "max_items");
    let count = value.trim().parse::<u64>().ok()?;
    let used = count.clamp(least, most.into());
    (used != count)
        .then(|| format!("{name} is {used} instead of {count}, because its range is {least} to {most}"))
}

/// True if the values ask for nothing that a node lacks, although the table does not have the option.
pub(super) fn is_noop_option(name: &str, values: &[String]) -> bool {
    let harmless = UNSUPPORTED.iter().find(|(unused, _)| *unused == name).map(|(_, harmless)| harmless);
    harmless.is_some_and(|harmless| {
        values.iter().all(|value| value.is_empty() || harmless.contains(&value.trim()))
    })
}

/// True for an empty field of an option that always has one of several values. Converse.js submits each such option in this
/// way unless it changes it, and Prosody accepts that.
pub(super) fn is_missing_choice(node_host: NodeHost, name: &str, values: &[String]) -> bool {
    let Some(option_spec) = row(short_name(name)) else { return false };
    let needs_choice =
        matches!(option_spec.kind(node_host), OptionType::OneOf(_)) && !option_spec.3.is_empty();
    needs_choice && values.iter().all(String::is_empty)
}

/// The values that an option can have, in words.
pub(super) fn describe_allowed_values(name: &str, node_host: NodeHost) -> Option<String> {
    let values = match row(name)?.kind(node_host) {
        OptionType::Boolean => "true or false".to_owned(),
        OptionType::Off => "false".to_owned(),
        OptionType::Count(_) => format!("a number, or {MAX}"),
        OptionType::OneOf(options) => options.join(" or "),
        OptionType::Text(max) => format!("a text of at most {max} characters"),
        OptionType::Language => format!("a text of at most {TEXT_MAX} characters"),
        OptionType::Jids => format!("at most {TEXTS_MAX} XMPP addresses"),
        OptionType::Groups => format!("at most {TEXTS_MAX} names of at most {TEXT_MAX} characters"),
    };
    Some(format!("{} must be {values}.", field_name(name)))
}

/// The values in the normal form, in which they are stored and compared.
pub(super) fn normalise(
    option_spec: &OptionSpec,
    node_host: NodeHost,
    values: &[String],
) -> Result<Vec<OptionText>, NodeOptionError> {
    let value = values.first().map_or("", |value| value.trim());
    let error = NodeOptionError::Value(option_spec.0, node_host);
    let is_within = |value: &str, max| value.chars().count() <= max;
    let list = |is_fit: &dyn Fn(&str) -> bool| {
        let values = values.iter().filter(|value| !value.is_empty());
        let is_fit = values.clone().count() <= TEXTS_MAX && values.clone().all(|value| is_fit(value));
        if is_fit { Ok(values.map(|value| Cow::Owned(value.clone())).collect()) } else { Err(error) }
    };
    let one: OptionText = match option_spec.kind(node_host) {
        OptionType::Jids => return list(&|value| Jid::parse(value).is_ok()),
        OptionType::Groups => return list(&|value| is_within(value, TEXT_MAX)),
        // The text of XEP-0060 allows `none` for this option, but the registry does not have it, so forms do not offer it.
        _ if option_spec.0 == "itemreply" && value == "none" => return Ok(Vec::new()),
        _ if value.is_empty() && option_spec.3.is_empty() => return Ok(Vec::new()),
        OptionType::Text(max) if is_within(value, max) => Cow::Owned(value.to_owned()),
        OptionType::Language if is_within(value, TEXT_MAX) => Cow::Owned(value.to_owned()),
        OptionType::Boolean if parse_bool(value) == Some(true) => "1".into(),
        OptionType::Boolean | OptionType::Off if parse_bool(value) == Some(false) => "0".into(),
        OptionType::Text(_) | OptionType::Language | OptionType::Boolean | OptionType::Off => {
            return Err(error);
        }
        OptionType::Count(_) if value == MAX => MAX.into(),
        // The form of a personal node has no value for its default.
        OptionType::Count(_) if value.is_empty() && option_spec.0 == "max_payload_size" => MAX.into(),
        OptionType::Count(most) => match value.parse::<u64>() {
            Ok(0) if treats_zero_as_default(option_spec.0) => Cow::Borrowed(option_spec.3),
            Ok(count) if count >= u64::from(most) => MAX.into(),
            Ok(count) => count.to_string().into(),
            Err(_) => return Err(error),
        },
        OptionType::OneOf(options) => match options.iter().find(|option| **option == value) {
            Some(option) => Cow::Borrowed(*option),
            None if option_spec.0 == "access_model" => return Err(NodeOptionError::AccessModel),
            None => return Err(error),
        },
    };
    Ok(vec![one])
}
