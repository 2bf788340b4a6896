//! A node's configuration (XEP-0060 8.2): values for the table of [`options`](super::options). Each value has one
//! normal form, so publishing options (7.1.5) are compared by their meaning.

use super::item::ItemRecord;
use super::options::{
    ITEMS_MAX, MAX, NodeHost, NodeOptionError, NodeOptionValues, OPTIONS, OWN_OPTIONS, OptionSpec,
    OptionText, PAYLOAD_MAX, REPORT, WAKE, is_missing_choice, is_noop_option, normalise, row, short_name,
    treats_zero_as_default,
};
use crate::stanza::xep_0004_forms::SubmittedForm;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The people who may read a node (4.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessModel {
    /// Anybody.
    Open,
    /// People who see the owner's presence.
    Presence,
    /// People who see the owner's presence and are in an allowed group of the owner's roster.
    Roster,
    /// People whose subscription an owner has approved.
    Authorize,
    /// People to whom the owner gave an affiliation.
    Whitelist,
}

/// The people who may publish, besides owners and publishers (16.4.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublishModel {
    /// Nobody else.
    Named,
    /// Subscribers.
    Subscribers,
    /// Anybody.
    Anybody,
}

/// A configuration: the values that differ from the defaults in the table. Each has the name of its option, by which
/// they are sorted. Every node has a configuration in memory, and reads it for each item, so it is one vector.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeConfig(Vec<(OptionText, OptionText)>);

/// A map of names and lists of values.
impl Serialize for NodeConfig {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut options = BTreeMap::<&str, Vec<&str>>::new();
        for (name, value) in &self.0 {
            options.entry(name).or_default().push(value);
        }
        options.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NodeConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut stored = BTreeMap::<Box<str>, Vec<Box<str>>>::deserialize(deserializer)?;
        // Earlier versions stored a zero, which must still equal the same publishing option.
        stored.retain(|name, values| {
            !treats_zero_as_default(name) || values.iter().any(|value| &**value != "0")
        });
        let read = |(name, values): (Box<str>, Vec<Box<str>>)| {
            let row = row(&name);
            let name: OptionText = row.map_or_else(|| Cow::Owned(name.into()), |row| Cow::Borrowed(row.0));
            let text = move |value: Box<str>| match row {
                Some(row) => row.text(value),
                None => Cow::Owned(value.into()),
            };
            values.into_iter().map(move |value| (name.clone(), text(value)))
        };
        Ok(Self(stored.into_iter().flat_map(read).collect()))
    }
}

impl NodeConfig {
    /// The default configuration of a node in an account, except for these options.
    pub fn with_options(options: &[(&str, &str)]) -> Self {
        Self::for_host(NodeHost::Account, options)
    }

    /// The default configuration of a node in `node_host`, except for these options.
    pub fn for_host(node_host: NodeHost, options: &[(&str, &str)]) -> Self {
        let mut config = Self::default();
        for (name, value) in options {
            // An invalid option here would be a bug. The tests read all of them.
            let _ = config.set(node_host, name, &[(*value).to_owned()]);
        }
        config
    }

    pub(super) fn values(&self, name: &str) -> Vec<&str> {
        let own: Vec<&str> =
            self.0.iter().filter(|(known, _)| *known == name).map(|(_, value)| &**value).collect();
        let default = row(name).map(|row| row.3).filter(|value| own.is_empty() && !value.is_empty());
        default.map_or(own, |value| vec![value])
    }

    fn value(&self, name: &str) -> &str {
        let own = self.0.iter().find(|(known, _)| *known == name);
        own.map_or_else(|| row(name).map_or("", |row| row.3), |(_, value)| value)
    }

    /// True if a boolean option is on.
    fn is_enabled(&self, name: &str) -> bool {
        self.value(name) == "1"
    }

    /// The people who may read.
    pub fn access_model(&self) -> AccessModel {
        match self.value("access_model") {
            "open" => AccessModel::Open,
            "presence" => AccessModel::Presence,
            "roster" => AccessModel::Roster,
            "authorize" => AccessModel::Authorize,
            _ => AccessModel::Whitelist,
        }
    }

    /// Groups that may read, with [`AccessModel::Roster`].
    pub fn groups(&self) -> Vec<&str> {
        self.values("roster_groups_allowed")
    }

    /// How many items the node keeps.
    pub fn items_max(&self) -> u32 {
        if !self.is_enabled("persist_items") {
            // The last item is kept for subscribers who come online later (4.3, "Event Types").
            return 1;
        }
        self.value("max_items").parse().map_or(ITEMS_MAX, |count: u32| count.clamp(1, ITEMS_MAX))
    }

    /// True if a full node refuses further items. A node that should keep as many as possible must not drop any
    /// silently.
    pub fn rejects_when_full(&self) -> bool {
        match self.value("publish_node_full") {
            "reject" => true,
            "" => self.is_enabled("persist_items") && self.value("max_items") == MAX,
            _ => false,
        }
    }

    /// Lets a full node remove its oldest item, unless its owner has chosen something else.
    pub fn discard_oldest_by_default(&mut self) {
        if self.value("publish_node_full").is_empty() {
            // The value is one of those in the table of options.
            let _ = self.set(NodeHost::Account, "publish_node_full", &["discard-oldest".to_owned()]);
        }
    }

    /// Lets the node keep as many items as possible, if it would not keep `count`. Returns true if that was so.
    pub fn make_room_for(&mut self, count: u32) -> bool {
        let is_too_small = count > self.items_max();
        if is_too_small {
            // The values are among those in the table of options.
            let _ = self.set(NodeHost::Account, "persist_items", &["1".to_owned()]);
            let _ = self.set(NodeHost::Account, "max_items", &[MAX.to_owned()]);
        }
        is_too_small
    }

    /// True if subscribers are notified of items that were removed to make room (7.1.2.5).
    pub fn retracts_oldest(&self) -> bool {
        self.notifies_retract() && self.value("publish_node_full") == "retract-oldest"
    }

    /// The people who may publish, besides those with an affiliation.
    pub(crate) fn publish_model(&self) -> PublishModel {
        match self.value("publish_model") {
            "open" => PublishModel::Anybody,
            "subscribers" => PublishModel::Subscribers,
            _ => PublishModel::Named,
        }
    }

    /// True if people may subscribe.
    pub fn allows_subscriptions(&self) -> bool {
        self.is_enabled("subscribe")
    }

    /// True if each subscription ends when its subscriber goes offline.
    pub fn has_temporary_subscriptions(&self) -> bool {
        self.is_enabled("tempsub")
    }

    /// True if the node keeps more than the last item.
    pub fn persists_items(&self) -> bool {
        self.is_enabled("persist_items")
    }

    /// The largest payload in bytes. By default, an account takes whatever fits into a stanza: pictures need that.
    pub fn payload_max(&self, node_host: NodeHost) -> Option<usize> {
        let default = (node_host == NodeHost::Service).then_some(PAYLOAD_MAX as usize);
        self.value("max_payload_size").parse().ok().or(default)
    }

    /// The address that an item names as its publisher, if items do that (7.1.2.3).
    pub fn publisher_of<'a>(&self, item: &'a ItemRecord, owner: &'a str) -> Option<&'a str> {
        match self.value("itemreply") {
            "publisher" => Some(item.by.as_deref().unwrap_or(owner)),
            "owner" => Some(owner),
            _ => None,
        }
    }

    /// True if items name an owner as their publisher.
    pub fn names_owner(&self) -> bool {
        self.value("itemreply") == "owner"
    }

    /// True if an item's time has run out. `unix` is the current time.
    pub fn has_expired(&self, item: &ItemRecord, unix: u64) -> bool {
        self.expiry().is_some_and(|expiry| item.at.saturating_add(expiry) <= unix)
    }

    /// Milliseconds after which an item is removed. `None` if it stays.
    pub fn expiry(&self) -> Option<u64> {
        let seconds = self.value("item_expire").parse::<u64>().ok();
        seconds.filter(|seconds| *seconds > 0).map(|seconds| seconds * 1_000)
    }

    /// True if notifications wait for subscribers who are offline.
    pub fn is_durable(&self) -> bool {
        self.value("notification_type") == "normal"
    }

    /// True if a durable notification of a new item wakes its subscriber like a message.
    pub fn wakes_subscribers(&self) -> bool {
        self.is_enabled(WAKE)
    }

    /// True if a webhook gets the outcome of each notification of a new item.
    pub fn reports_outcomes(&self) -> bool {
        self.is_enabled(REPORT) && self.is_durable()
    }

    /// True if the last item may be sent again. An item with outcomes is a command, which a device would carry out a
    /// second time, or after the backend was told that it never arrived.
    fn may_repeat_last(&self) -> bool {
        self.notifies() && !self.reports_outcomes()
    }

    /// True if the last item is sent to somebody who subscribes.
    pub fn sends_last_on_subscription(&self) -> bool {
        self.may_repeat_last() && self.value("send_last_published_item") != "never"
    }

    /// Its title for people.
    pub fn title(&self) -> &str {
        self.value("title")
    }

    /// True if the node sends notifications.
    pub fn notifies(&self) -> bool {
        self.is_enabled("deliver_notifications")
    }

    /// True if notifications contain the payload.
    pub fn sends_payloads(&self) -> bool {
        self.is_enabled("deliver_payloads")
    }

    /// True if subscribers are notified when items are removed.
    pub fn notifies_retract(&self) -> bool {
        self.notifies() && self.is_enabled("notify_retract")
    }

    /// True if subscribers are notified when the node is deleted.
    pub fn notifies_delete(&self) -> bool {
        self.notifies() && self.is_enabled("notify_delete")
    }

    /// True if subscribers are notified when the configuration changes.
    pub fn notifies_config(&self) -> bool {
        self.notifies() && self.is_enabled("notify_config")
    }

    /// True if owners are notified when a subscription begins or ends.
    pub fn notifies_owners(&self) -> bool {
        self.is_enabled("notify_sub")
    }

    /// True if the last item is sent to people who come online.
    pub fn sends_last_on_presence(&self) -> bool {
        self.may_repeat_last() && self.value("send_last_published_item") == "on_sub_and_presence"
    }

    pub(super) fn set(
        &mut self,
        node_host: NodeHost,
        name: &str,
        values: &[String],
    ) -> Result<(), NodeOptionError> {
        let name = short_name(name);
        let Some(row) = row(name) else {
            return if is_noop_option(name, values) { Ok(()) } else { Err(NodeOptionError::Unknown) };
        };
        let values = normalise(row, node_host, values)?;
        let is_default = match values.as_slice() {
            [] => row.3.is_empty(),
            [value] => *value == row.3,
            _ => false,
        };
        self.0.retain(|(known, _)| *known != name);
        if !is_default {
            let at = self.0.partition_point(|(known, _)| **known < *name);
            self.0.splice(at..at, values.into_iter().map(|value| (Cow::Borrowed(row.0), value)));
        }
        Ok(())
    }

    /// Applies a submitted form. Fields that are not options here are ignored (XEP-0004 3.1).
    pub fn submit(&self, node_host: NodeHost, form: &SubmittedForm) -> Result<Self, NodeOptionError> {
        // XEP-0248 7.1.3.1: a collection must not silently become another node.
        let asks_for = |name: &str| form.value(name).unwrap_or_default();
        if asks_for("pubsub#node_type") == "collection" || !asks_for("pubsub#collection").is_empty() {
            return Err(NodeOptionError::Collection);
        }
        let mut config = self.clone();
        for (name, values) in
            form.fields().filter(|(name, values)| !is_missing_choice(node_host, name, values))
        {
            match config.set(node_host, name, values) {
                Ok(()) | Err(NodeOptionError::Unknown) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(config)
    }

    /// The configuration of a service's node with these values.
    pub fn with_values(&self, options: &NodeOptionValues) -> Result<Self, NodeOptionError> {
        let mut config = self.clone();
        for (name, values) in options {
            config.set(NodeHost::Service, name, values)?;
        }
        Ok(config)
    }

    /// The values of all options of a service's node that have any. The size of payloads is a number, as in the form.
    pub fn to_values(&self) -> NodeOptionValues {
        let values = |name| match name {
            "max_payload_size" => {
                Vec::from_iter(self.payload_max(NodeHost::Service).map(|max| max.to_string()))
            }
            _ => self.values(name).into_iter().map(str::to_owned).collect(),
        };
        let all = OPTIONS.iter().map(|row| (row.0.to_owned(), values(row.0)));
        all.filter(|(_, values)| !values.is_empty()).collect()
    }

    /// The options in a form or an export. Other programs know neither ours nor `tempsub`, so these are there only
    /// if they are in use.
    pub(super) fn listed_options(&self) -> impl Iterator<Item = &'static OptionSpec> {
        let is_rare = |name: &str| OWN_OPTIONS.contains(&name) || name == "tempsub";
        OPTIONS.iter().filter(move |row| !is_rare(row.0) || self.is_enabled(row.0))
    }

    /// This configuration with the values of a form. Every field must be an option (7.1.5).
    pub fn with_publish_options(
        &self,
        node_host: NodeHost,
        form: &SubmittedForm,
    ) -> Result<Self, NodeOptionError> {
        let mut config = self.clone();
        for (name, values) in form.fields() {
            config.set(node_host, name, values)?;
        }
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::super::form::NODE_CONFIG;
    use super::*;
    use crate::stanza::xep_0004_forms::{self as forms, FormField};

    fn submitted(fields: &[(&str, &str)]) -> SubmittedForm {
        let fields = fields.iter().map(|(name, value)| FormField {
            name,
            values: vec![value],
            ..FormField::default()
        });
        SubmittedForm::parse(forms::write("submit", NODE_CONFIG, fields).root()).unwrap()
    }

    /// 7.1.5: (configuration of the node, options of the publisher, whether they mean the same).
    #[test]
    fn publish_options_are_compared_by_meaning() {
        type OptionPairs<'a> = &'a [(&'a str, &'a str)];
        let cases: &[(OptionPairs<'_>, OptionPairs<'_>, bool)] = &[
            (&[], &[("pubsub#persist_items", "true"), ("pubsub#access_model", "presence")], true),
            (&[], &[("pubsub#persist_items", "1"), ("pubsub#max_items", "1")], true),
            (&[], &[("pubsub#access_model", "open")], false),
            (&[("access_model", "open")], &[("pubsub#access_model", "open")], true),
            (&[("max_items", "max")], &[("pubsub#max_items", "max")], true),
            (&[("max_items", "max")], &[("pubsub#max_items", "4294967295")], true),
            (&[("max_items", "10")], &[("pubsub#max_items", "max")], false),
            (&[], &[("pubsub#purge_offline", "false")], true),
            (&[], &[("pubsub#tempsub", "false"), ("pubsub#node_type", "leaf")], true),
            (&[], &[("pubsub#itemreply", "none")], true),
        ];
        for (has, requested, is_same) in cases {
            let config = NodeConfig::with_options(has);
            let changed = config.with_publish_options(NodeHost::Account, &submitted(requested)).unwrap();
            assert_eq!(changed == config, *is_same, "{has:?} {requested:?}");
        }
    }

    #[test]
    fn empty_choice_keeps_its_value() {
        let config = NodeConfig::with_options(&[("access_model", "whitelist")]);
        let form = submitted(&[("pubsub#access_model", ""), ("pubsub#publish_model", "")]);
        assert_eq!(config.submit(NodeHost::Account, &form), Ok(config));
    }

    #[test]
    fn invalid_option_is_named() {
        let cases = [
            ("pubsub#access_model", "authorize", NodeOptionError::AccessModel),
            ("pubsub#max_items", "-1", NodeOptionError::Value("max_items", NodeHost::Account)),
            ("pubsub#persist_items", "maybe", NodeOptionError::Value("persist_items", NodeHost::Account)),
            ("pubsub#no_such_option", "1", NodeOptionError::Unknown),
        ];
        for (name, value, error) in cases {
            assert_eq!(
                NodeConfig::default().with_publish_options(NodeHost::Account, &submitted(&[(name, value)])),
                Err(error),
                "{name}"
            );
        }
        let mixed = submitted(&[("pubsub#no_such_option", "1"), ("pubsub#title", "Musings")]);
        assert_eq!(
            NodeConfig::default().submit(NodeHost::Account, &mixed),
            Ok(NodeConfig::with_options(&[("title", "Musings")]))
        );
    }

    /// The stored configuration also has an option of another version.
    #[test]
    fn stored_configuration_round_trips() {
        let stored = r#"{"access_model":["open"],"contact":["a@b","c@d"],"max_items":["10"],"other":["x"]}"#;
        let config: NodeConfig = serde_json::from_str(stored).unwrap();
        assert_eq!((config.access_model(), config.items_max()), (AccessModel::Open, 10));
        assert_eq!(config.values("contact"), ["a@b", "c@d"]);
        assert_eq!(serde_json::to_string(&config).unwrap(), stored);
    }

    #[test]
    fn zero_is_shown_as_the_value_in_effect() {
        let stored: NodeConfig = serde_json::from_str(r#"{"item_expire":["0"],"max_items":["0"]}"#).unwrap();
        let form = submitted(&[("pubsub#item_expire", "0"), ("pubsub#max_items", "0")]);
        let config =
            NodeConfig::with_options(&[("max_items", "10")]).submit(NodeHost::Service, &form).unwrap();
        assert_eq!(config.values("max_items"), ["1"]);
        assert_eq!(config.values("item_expire"), ["max"]);
        assert_eq!(stored, config);
    }

    #[test]
    fn returned_form_changes_nothing() {
        let config =
            NodeConfig::with_options(&[("access_model", "roster"), ("roster_groups_allowed", "Friends")]);
        let form = SubmittedForm::parse(config.to_form(NodeHost::Account, "form", &[]).root()).unwrap();
        assert_eq!(config.with_publish_options(NodeHost::Account, &form), Ok(config));
    }
}
