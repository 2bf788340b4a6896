//! The forms of a node: its configuration (XEP-0060 8.2), and its metadata (5.4). Each field has its registered type
//! (16.4), even if only one value is possible here. Libraries that know the types reject the whole form otherwise.

use super::NodeConfig;
use super::options::{NodeHost, OptionType, field_name, row};
use crate::protocol::InternalElement;
use crate::protocol::nodes::RosterGroupNames;
use crate::stanza::xep_0004_forms::{self as forms, FormField, FormOption};
use std::collections::BTreeSet;
use stentor_xml::Element;
use stentor_xmpp::{Jid, Stanza};

/// The `FORM_TYPE` of a node's configuration.
pub(super) const NODE_CONFIG: &str = "http://jabber.org/protocol/pubsub#node_config";
/// The `FORM_TYPE` of a node's metadata.
const META_DATA: &str = "http://jabber.org/protocol/pubsub#meta-data";
/// The options that are part of the metadata, besides the size of payloads.
const METADATA_OPTIONS: &[&str] =
    &["title", "description", "type", "language", "contact", "access_model", "publish_model", "max_items"];
/// The languages that the form offers. Any other is accepted too.
const LANGUAGES: &[&str] = &[
    "ar", "bn", "cs", "de", "en", "es", "fa", "fr", "hi", "id", "it", "ja", "ko", "nl", "pl", "pt", "ru",
    "sv", "tr", "uk", "vi", "zh",
];

/// A value of [`OptionType::OneOf`] with its label.
fn labelled(value: &str) -> FormOption<'_> {
    let label = match value {
        "open" => "Anyone",
        "presence" => "Contacts who see the owner's presence",
        "roster" => "Contacts in the allowed roster groups",
        "authorize" => "Approved subscribers",
        "whitelist" => "Only members",
        "publishers" => "Publishers",
        "subscribers" => "Publishers and subscribers",
        "retract-oldest" => "Retract the oldest item",
        "discard-oldest" => "Discard the oldest item",
        "reject" => "Reject the new item",
        "owner" => "The owner",
        "publisher" => "The publisher",
        "never" => "Never",
        "on_sub" => "On subscription",
        "on_sub_and_presence" => "On subscription, and when a subscriber comes online",
        "headline" => "Headline",
        "normal" => "Normal",
        _ => value,
    };
    (value, label)
}

impl OptionType {
    /// The type of its field (XEP-0004 3.3).
    fn field_type(self) -> &'static str {
        match self {
            Self::Boolean | Self::Off => "boolean",
            Self::Count(_) | Self::Text(_) => "text-single",
            Self::OneOf(_) | Self::Language => "list-single",
            Self::Jids => "jid-multi",
            Self::Groups => "list-multi",
        }
    }
}

impl NodeConfig {
    /// The values of a field. Earlier versions stored any text as a contact, which a field of addresses cannot have.
    fn displayed_values(&self, name: &str) -> Vec<&str> {
        let mut values = self.values(name);
        values.retain(|value| name != "contact" || Jid::parse(value).is_ok());
        values
    }

    /// The configuration as a form: to be filled in, or as a result. `groups` are those of the owner's roster.
    pub fn to_form(&self, node_host: NodeHost, form_type: &str, groups: &[String]) -> Element {
        let choices = |name, option_type| -> Vec<FormOption<'_>> {
            let offered: BTreeSet<&str> = match option_type {
                OptionType::OneOf(options) => return options.iter().copied().map(labelled).collect(),
                OptionType::Language => LANGUAGES.iter().copied().collect(),
                OptionType::Groups => groups.iter().map(String::as_str).collect(),
                _ => return Vec::new(),
            };
            offered.union(&self.values(name).into_iter().collect()).map(|&value| (value, value)).collect()
        };
        let rows =
            self.listed_options().map(|row| (row, field_name(row.0), choices(row.0, row.kind(node_host))));
        let rows: Vec<_> = rows.collect();
        // XEP-0060 defines `max` only for other fields, and Smack fails if this one is no number.
        let payload_max = self.payload_max(node_host).map(|max| max.to_string());
        let fields = rows.iter().map(|(row, name, options)| FormField {
            options,
            values: match row.0 {
                "max_payload_size" => payload_max.as_deref().into_iter().collect(),
                name => self.displayed_values(name),
            },
            ..FormField::new(name, row.kind(node_host).field_type(), row.4)
        });
        forms::write(form_type, NODE_CONFIG, fields)
    }

    /// The metadata for everybody who may read the node. `more` has the fields that are not in the configuration: their
    /// names, types and values.
    pub fn to_meta_data(&self, node_host: NodeHost, more: &[(&str, &str, Vec<&str>)]) -> Element {
        let own = METADATA_OPTIONS.iter().filter_map(|name| {
            Some((*name, row(name)?.kind(node_host).field_type(), self.displayed_values(name)))
        });
        let payload_max = self.payload_max(node_host).map(|max| max.to_string());
        let size = ("max_payload_size", "text-single", payload_max.as_deref().into_iter().collect());
        let all = own.chain([size]).chain(more.iter().cloned()).filter(|(.., values)| !values.is_empty());
        let all: Vec<_> = all.map(|(name, kind, values)| (format!("pubsub#{name}"), kind, values)).collect();
        let fields = all.iter().map(|(name, kind, values)| FormField {
            values: values.clone(),
            ..FormField::new(name, kind, "")
        });
        forms::write("result", META_DATA, fields)
    }
}

/// The groups of the sender's roster, which the account adds to a request for a form.
pub fn roster_groups(request: &Stanza) -> Vec<String> {
    RosterGroupNames::from_stanza(request).map(|names| names.names).unwrap_or_default()
}
