//! Settings that are tables with domains as keys.

use std::collections::BTreeMap;

use super::setting::{ConfigReader, ValuePart, ValueRule};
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
        let mut valid_entries = 0;
        for entry in &table.entries {
            reader.within(&entry.key, |reader| {
                let Ok(domain) = stentor_xmpp::prepare_domainpart(&entry.key) else {
                    let what = format!("{:?} is not a valid domain", entry.key);
                    reader.report(&entry.key_location, what, self.allowed());
                    return;
                };
                let Some(value) = self.item.read(&entry.node, reader) else { return };
                valid_entries += 1;
                if values.insert(domain.to_string(), value).is_some() {
                    let what = format!("is another spelling of {domain}, and replaces the earlier entry");
                    reader.warn(&entry.key_location, what, "one entry per domain".to_owned());
                }
            });
        }
        (valid_entries == table.entries.len()).then_some(values)
    }

    fn format_value(&self, values: &BTreeMap<String, T>) -> String {
        let values: Vec<_> = values
            .iter()
            .map(|(domain, value)| format!("{domain} = {}", self.item.format_value(value)))
            .collect();
        format!("{{{}}}", values.join(", "))
    }

    fn parts(&self, values: &BTreeMap<String, T>) -> Vec<ValuePart> {
        let mut parts = Vec::new();
        for (domain, value) in values {
            for part in self.item.parts(value) {
                parts.push(ValuePart { text: format!("{domain} = {}", part.text), ..part });
            }
        }
        parts
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Config;

    #[test]
    fn two_spellings_of_a_domain_do_not_discard_the_table() {
        let text = "[federation]\nservers = { 'a.example' = 'one', 'A.example' = 'one', 'b.example' = 'two' }\n\
                    [[host]]\ndomain = 'example.org'\n";
        let loaded = Config::parse(Path::new("/s.toml"), text, &[]).expect("valid");
        assert_eq!(loaded.config.federation.servers.keys().collect::<Vec<_>>(), ["a.example", "b.example"]);
        assert!(loaded.warnings.to_string().contains("another spelling of a.example"));
    }
}
