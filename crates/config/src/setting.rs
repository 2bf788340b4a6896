//! Settings as data: each has a key, a rule for its value, and whether it can change at run time. One table for each
//! component is used for reading, comparing and reloading, and by the tests of the example file.

use std::path::PathBuf;

use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::tree::{ConfigNode, ConfigTable, ConfigValue};
use super::unknown_key;

/// The effect of a reload (SIGHUP) on a changed setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReloadMode {
    /// At once. A setting for streams or accounts applies from the next one on.
    Live,
    /// Only when the server starts.
    Restart,
}

/// A setting as the manual lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingInfo {
    /// The full name. For a host's setting, that is `host.domain` and so on.
    pub name: String,
    /// The allowed values, for people.
    pub allowed: String,
    /// When a change takes effect.
    pub reload: ReloadMode,
}

/// A setting with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingValue {
    /// The full name, with the domain of its host or the name of its table.
    pub name: String,
    /// The value, as the log shows it.
    pub value: String,
    /// True if that is its default.
    pub is_default: bool,
    /// The name in [`SettingInfo`], which has no domain or name of a table.
    pub(super) key: String,
    /// The value as members compare it. `None` if that is its default.
    pub(super) parts: Option<Vec<ValuePart>>,
}

/// A part of a value, such as an item of a list. Members compare the parts in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ValuePart {
    pub(super) text: String,
    /// A file whose content is compared. Its path may differ between machines.
    pub(super) file: Option<PathBuf>,
}

/// A part of the configuration: one table of the file.
pub(super) trait ConfigSection: Clone + Default + 'static {
    /// Every setting of the table.
    const SETTINGS: &'static [SettingSpec<Self>];
    /// The keys that have no default.
    const REQUIRED: &'static [&'static str] = &[];
    /// The keys of the previous release that are accepted, and have no effect.
    const IGNORED: &'static [&'static str] = &[];

    /// Sets the defaults that depend on which other settings the table has.
    fn apply_dependent_defaults(&mut self, _table: &ConfigTable) {}
}

/// One setting of component `C`.
pub(super) struct SettingSpec<C: 'static> {
    pub(super) key: &'static str,
    pub(super) reload: ReloadMode,
    pub(super) field: &'static dyn SettingField<C>,
}

/// A setting that takes effect at a reload.
pub(super) const fn live<C>(key: &'static str, field: &'static dyn SettingField<C>) -> SettingSpec<C> {
    SettingSpec { key, reload: ReloadMode::Live, field }
}

/// A setting that takes effect at a start.
pub(super) const fn restart<C>(key: &'static str, field: &'static dyn SettingField<C>) -> SettingSpec<C> {
    SettingSpec { key, reload: ReloadMode::Restart, field }
}

/// A rule for the allowed values of type `T`.
pub(super) trait ValueRule<T>: Sync {
    /// The allowed values, for people.
    fn allowed(&self) -> String;

    /// Reads a value. If it is invalid, reports an error to `reader` and returns `None`.
    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<T>;

    /// The value as text.
    fn format_value(&self, value: &T) -> String;

    /// The value as members compare it.
    fn parts(&self, value: &T) -> Vec<ValuePart> {
        vec![ValuePart { text: self.format_value(value), file: None }]
    }

    /// Adds the differences to `diff`.
    fn compare(&self, path: &str, reload: ReloadMode, old: &mut T, new: &mut T, diff: &mut ConfigDiff) {
        let old = self.format_value(old);
        let new = self.format_value(new);
        if old != new {
            let change = SettingChange { setting: path.to_owned(), old, new };
            match reload {
                ReloadMode::Live => diff.applied.push(change),
                ReloadMode::Restart => diff.needs_restart.push(change),
            }
        }
    }

    /// Copies the settings from `new` that can change at run time.
    fn apply(&self, reload: ReloadMode, running: &mut T, new: &mut T)
    where
        T: Clone,
    {
        if reload == ReloadMode::Live {
            running.clone_from(new);
        }
    }

    /// Adds the settings in this value to `list`. `path` is the name of the value.
    fn list(&self, path: &str, reload: ReloadMode, list: &mut Vec<SettingInfo>) {
        list.push(SettingInfo { name: path.to_owned(), allowed: self.allowed(), reload });
    }

    /// Adds the settings in this value to `list`, with their values. `default_value` is the default.
    fn values(&self, path: &str, value: &mut T, default_value: &mut T, list: &mut Vec<SettingValue>) {
        let parts = self.parts(value);
        let value = self.format_value(value);
        list.push(SettingValue {
            name: path.to_owned(),
            key: path.to_owned(),
            parts: (parts != self.parts(default_value)).then_some(parts),
            is_default: value == self.format_value(default_value),
            value,
        });
    }
}

/// A component's field and its rule.
pub(super) struct FieldBinding<C, T, R>(pub(super) fn(&mut C) -> &mut T, pub(super) R);

/// [`FieldBinding`] without the type of its field, so that one table can have all fields of a component.
pub(super) trait SettingField<C>: Sync {
    fn allowed(&self) -> String;
    fn read(&self, component: &mut C, node: &ConfigNode, reader: &mut ConfigReader);
    fn compare(&self, path: &str, reload: ReloadMode, old: &mut C, new: &mut C, diff: &mut ConfigDiff);
    fn apply(&self, reload: ReloadMode, running: &mut C, new: &mut C);
    fn list(&self, path: &str, reload: ReloadMode, list: &mut Vec<SettingInfo>);
    fn values(&self, path: &str, component: &mut C, default_value: &mut C, list: &mut Vec<SettingValue>);
}

impl<C, T: Clone, R: ValueRule<T>> SettingField<C> for FieldBinding<C, T, R> {
    fn allowed(&self) -> String {
        self.1.allowed()
    }

    fn read(&self, component: &mut C, node: &ConfigNode, reader: &mut ConfigReader) {
        if let Some(value) = self.1.read(node, reader) {
            *(self.0)(component) = value;
        }
    }

    fn compare(&self, path: &str, reload: ReloadMode, old: &mut C, new: &mut C, diff: &mut ConfigDiff) {
        self.1.compare(path, reload, (self.0)(old), (self.0)(new), diff);
    }

    fn apply(&self, reload: ReloadMode, running: &mut C, new: &mut C) {
        self.1.apply(reload, (self.0)(running), (self.0)(new));
    }

    fn list(&self, path: &str, reload: ReloadMode, list: &mut Vec<SettingInfo>) {
        self.1.list(path, reload, list);
    }

    fn values(&self, path: &str, component: &mut C, default_value: &mut C, list: &mut Vec<SettingValue>) {
        self.1.values(path, (self.0)(component), (self.0)(default_value), list);
    }
}

/// One setting that differs between two configurations, with both values as text.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SettingChange {
    /// The setting's full name.
    pub setting: String,
    /// The value in force.
    pub old: String,
    /// The value in the file.
    pub new: String,
}

/// The effect of a reload on the settings that changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ConfigDiff {
    /// Settings that apply since the reload.
    pub applied: Vec<SettingChange>,
    /// Settings that apply after the next start.
    pub needs_restart: Vec<SettingChange>,
}

/// Reads a tree, and collects all diagnostics.
#[derive(Default)]
pub(super) struct ConfigReader {
    pub(super) diagnostics: Vec<ConfigDiagnostic>,
    /// The addresses to listen on that were read so far, with their settings.
    pub(super) addresses: Vec<(std::net::SocketAddr, String)>,
    path: Vec<String>,
}

impl ConfigReader {
    /// The full name of the setting that is being read.
    pub(super) fn current_setting(&self) -> String {
        self.path.join(".")
    }

    /// Adds an error for the setting that is being read.
    pub(super) fn report(&mut self, location: &SourceLocation, message: String, allowed: String) {
        self.add(DiagnosticSeverity::Error, location, message, allowed);
    }

    /// Adds a warning for the setting that is being read.
    pub(super) fn warn(&mut self, location: &SourceLocation, message: String, allowed: String) {
        self.add(DiagnosticSeverity::Warning, location, message, allowed);
    }

    fn add(
        &mut self,
        severity: DiagnosticSeverity,
        location: &SourceLocation,
        message: String,
        allowed: String,
    ) {
        let setting = self.current_setting();
        self.diagnostics.push(ConfigDiagnostic {
            severity,
            location: location.clone(),
            setting,
            message,
            allowed,
        });
    }

    /// Adds an error for the setting at `path` of `root`. If the setting is missing, its table is the location.
    pub(super) fn report_at(&mut self, root: &ConfigTable, path: &[&str], what: &str, allowed: &str) {
        let written = (1..=path.len()).rev().find_map(|length| root.node(path.get(..length)?));
        let location = written.map_or(SourceLocation::Whole, |node| node.location.clone());
        self.within(&path.join("."), |reader| reader.report(&location, what.to_owned(), allowed.to_owned()));
    }

    /// Adds an error for a value of the wrong type.
    pub(super) fn report_wrong_type(&mut self, node: &ConfigNode, allowed: String) {
        self.report(&node.location, format!("is {}", node.kind()), allowed);
    }

    /// The text of a value. Reports an error if the value has another type.
    pub(super) fn expect_text<'n>(
        &mut self,
        node: &'n ConfigNode,
        allowed: impl FnOnce() -> String,
    ) -> Option<&'n str> {
        let text = node.text();
        if text.is_none() {
            self.report_wrong_type(node, allowed());
        }
        text
    }

    /// Reads with `part` added to the path.
    pub(super) fn within<T>(&mut self, part: &str, read: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(part.to_owned());
        let value = read(self);
        self.path.pop();
        value
    }

    /// Reads one table as a component; `location` is the table's.
    pub(super) fn read_section<C: ConfigSection>(
        &mut self,
        table: &ConfigTable,
        location: &SourceLocation,
    ) -> C {
        let mut config_section = C::default();
        for entry in &table.entries {
            let setting = C::SETTINGS.iter().find(|setting| setting.key == entry.key);
            self.within(&entry.key, |reader| match setting {
                Some(setting) => setting.field.read(&mut config_section, &entry.node, reader),
                None if C::IGNORED.contains(&entry.key.as_str()) => {}
                None => reader.report_unknown_key::<C>(&entry.key, &entry.key_location),
            });
        }
        for setting in C::SETTINGS.iter().filter(|setting| C::REQUIRED.contains(&setting.key)) {
            if table.get(setting.key).is_none() {
                self.report(location, format!("lacks {}", setting.key), setting.field.allowed());
            }
        }
        config_section.apply_dependent_defaults(table);
        config_section
    }

    fn report_unknown_key<C: ConfigSection>(&mut self, key: &str, location: &SourceLocation) {
        let (message, allowed) = unknown_key::explain(key, C::SETTINGS.iter().map(|setting| setting.key));
        self.report(location, message, allowed);
    }
}

/// A component inside another one: a table in a table.
pub(super) struct SectionRule;

impl<C: ConfigSection> ValueRule<C> for SectionRule {
    fn allowed(&self) -> String {
        "a table".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<C> {
        let ConfigValue::Table(table) = &node.value else {
            reader.report_wrong_type(node, ValueRule::<C>::allowed(self));
            return None;
        };
        Some(reader.read_section(table, &node.location))
    }

    fn format_value(&self, _value: &C) -> String {
        String::new()
    }

    fn compare(&self, path: &str, _reload: ReloadMode, old: &mut C, new: &mut C, diff: &mut ConfigDiff) {
        for setting in C::SETTINGS {
            setting.field.compare(&join(path, setting.key), setting.reload, old, new, diff);
        }
    }

    fn apply(&self, _reload: ReloadMode, running: &mut C, new: &mut C) {
        for setting in C::SETTINGS {
            setting.field.apply(setting.reload, running, new);
        }
    }

    fn list(&self, path: &str, _reload: ReloadMode, list: &mut Vec<SettingInfo>) {
        for setting in C::SETTINGS {
            setting.field.list(&join(path, setting.key), setting.reload, list);
        }
    }

    fn values(&self, path: &str, value: &mut C, default_value: &mut C, list: &mut Vec<SettingValue>) {
        for setting in C::SETTINGS {
            setting.field.values(&join(path, setting.key), value, default_value, list);
        }
    }
}

/// Adds the settings of the table `name` in the list at `path`, such as one host of the hosts.
pub(super) fn add_named_values<C: ConfigSection>(
    path: &str,
    name: &str,
    table: &mut C,
    list: &mut Vec<SettingValue>,
) {
    let mut values = Vec::new();
    SectionRule.values("", table, &mut C::default(), &mut values);
    let prefix = join(path, name);
    for value in values {
        list.push(SettingValue { name: join(&prefix, &value.name), key: join(path, &value.key), ..value });
    }
}

/// The full name of `key` below `path`.
pub(super) fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}
