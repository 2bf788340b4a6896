//! Settings that are tables with domains as keys.

use std::collections::BTreeMap;

use super::setting::{ConfigReader, ValueRule};
use super::tree::{ConfigNode, ConfigValue};

/// The rule for a table with domains as keys. `allowed` describes it for error messages, with an example. `item` is
/// the rule for each value.
pub(super) struct DomainMapRule<R> {
    pub(super) item: R,
    pub(super) allowed: &'static str,
}

impl<T: Clone, R: ValueRule<T>> ValueRule<BTreeMap<String, T>> for DomainMapRule<R> {
    fn allowed(&self) -> String {
        self.allowed.to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<BTreeMap<String, T>> {
        let ConfigValue::Table(table) = &node.value else {
            reader.report_wrong_type(node, self.allowed());
            return None;
        };
        let mut values = BTreeMap::new();
        for entry in &table.entries {
            reader.within(&entry.key, |reader| {
                let Ok(domain) = stentor_xmpp::prepare_domainpart(&entry.key) else {
                    let what = format!("{:?} is not a valid domain", entry.key);
                    reader.report(&entry.key_location, what, self.allowed());
                    return;
                };
                if let Some(value) = self.item.read(&entry.node, reader) {
                    values.insert(domain.into_owned(), value);
                }
            });
        }
        (values.len() == table.entries.len()).then_some(values)
    }

    fn format_value(&self, values: &BTreeMap<String, T>) -> String {
        let values: Vec<_> = values
            .iter()
            .map(|(domain, value)| format!("{domain} = {}", self.item.format_value(value)))
            .collect();
        format!("{{{}}}", values.join(", "))
    }
}
