//! Lists of tables that each have a name, such as `[[webhook]]`.

use super::cluster::is_label;
use super::host::change;
use super::limits::NAMED_SECTIONS_MAX;
use super::setting::{
    ConfigDiff, ConfigReader, ConfigSection, ReloadMode, SectionRule, SettingInfo, SettingValue, ValueRule,
    add_named_values, join,
};
use super::tree::{ConfigNode, ConfigValue};

/// A table with a name, in a list such as `[[webhook]]`.
pub(super) trait NamedSection: ConfigSection {
    /// The name in its header.
    const HEADER: &str;

    fn name(&self) -> &str;

    /// A digest of a file whose change a reload reports.
    fn content_digest(&self) -> String {
        String::new()
    }
}

/// The rule for the name of a named section.
pub(super) struct SectionNameRule;

impl ValueRule<String> for SectionNameRule {
    fn allowed(&self) -> String {
        "1 to 63 lower-case letters, digits and -".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        if !is_label(text) {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        is_label(text).then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// The rule for a list of named sections. Each name occurs once.
pub(super) struct NamedSectionListRule;

impl<C: NamedSection> ValueRule<Vec<C>> for NamedSectionListRule {
    fn allowed(&self) -> String {
        format!("up to {NAMED_SECTIONS_MAX} tables, each headed [[{}]]", C::HEADER)
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<Vec<C>> {
        let ConfigValue::List(items) = &node.value else {
            reader.report_wrong_type(node, ValueRule::<Vec<C>>::allowed(self));
            return None;
        };
        if items.len() > NAMED_SECTIONS_MAX {
            reader.report(
                &node.location,
                format!("has {} entries", items.len()),
                ValueRule::<Vec<C>>::allowed(self),
            );
            return None;
        }
        let mut tables: Vec<C> = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            reader.within(&index.to_string(), |reader| {
                let Some(table): Option<C> = SectionRule.read(item, reader) else { return };
                if !table.name().is_empty() && tables.iter().any(|other| other.name() == table.name()) {
                    let what = format!("has the name {}, which is used twice", table.name());
                    reader.report(&item.location, what, "each name once".to_owned());
                }
                tables.push(table);
            });
        }
        (tables.len() == items.len()).then_some(tables)
    }

    fn format_value(&self, value: &Vec<C>) -> String {
        let names: Vec<_> = value.iter().map(|table| table.name()).collect();
        format!("[{}]", names.join(", "))
    }

    fn compare(&self, path: &str, _: ReloadMode, old: &mut Vec<C>, new: &mut Vec<C>, diff: &mut ConfigDiff) {
        for table in old.iter_mut() {
            let name = join(path, table.name());
            match new.iter_mut().find(|other| other.name() == table.name()) {
                Some(other) => {
                    SectionRule.compare(&name, ReloadMode::Live, table, other, diff);
                    let old = table.content_digest();
                    let new = other.content_digest();
                    if old != new {
                        diff.applied.push(change(name, &old, &new));
                    }
                }
                None => diff.applied.push(change(name, "defined", "not defined")),
            }
        }
        let added = new.iter().filter(|table| !old.iter().any(|other| other.name() == table.name()));
        diff.applied.extend(added.map(|table| change(join(path, table.name()), "not defined", "defined")));
    }

    fn list(&self, path: &str, reload: ReloadMode, list: &mut Vec<SettingInfo>) {
        ValueRule::<C>::list(&SectionRule, path, reload, list);
    }

    fn values(&self, path: &str, tables: &mut Vec<C>, _: &mut Vec<C>, list: &mut Vec<SettingValue>) {
        for table in tables {
            let name = table.name().to_owned();
            add_named_values(path, &name, table, list);
        }
    }
}
