//! Settings that are tables with domains as keys.

use std::collections::BTreeMap;

use super::setting::{Reader, Rule};
use super::tree::{Node, Value};

/// The rule for such a table. `allowed` describes it for error messages, with an example. `item` is the rule for each
/// value.
pub(super) struct ByDomain<R> {
    pub(super) item: R,
    pub(super) allowed: &'static str,
}

impl<T: Clone, R: Rule<T>> Rule<BTreeMap<String, T>> for ByDomain<R> {
    fn allowed(&self) -> String {
        self.allowed.to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<BTreeMap<String, T>> {
        let Value::Table(table) = &node.value else {
            reader.wrong_type(node, self.allowed());
            return None;
        };
        let mut values = BTreeMap::new();
        for entry in &table.entries {
            reader.within(&entry.key, |reader| {
                let Ok(domain) = stentor_xmpp::prepare_domainpart(&entry.key) else {
                    let what = format!("{:?} is no domain", entry.key);
                    return reader.mistake(&entry.key_place, what, self.allowed());
                };
                if let Some(value) = self.item.read(&entry.node, reader) {
                    values.insert(domain.into_owned(), value);
                }
            });
        }
        (values.len() == table.entries.len()).then_some(values)
    }

    fn show(&self, values: &BTreeMap<String, T>) -> String {
        let values: Vec<_> =
            values.iter().map(|(domain, value)| format!("{domain} = {}", self.item.show(value))).collect();
        format!("{{{}}}", values.join(", "))
    }
}
