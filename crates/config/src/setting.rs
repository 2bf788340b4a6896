//! Settings as data: each has a key, a rule for its value, and whether it can change at run time. One table for each
//! component is used for reading, comparing and reloading, and by the tests of the example file.

use super::mistake::{Mistake, Place, Severity};
use super::suggest::suggestion;
use super::tree::{Node, Table, Value};

/// The effect of a reload (SIGHUP) on a changed setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reload {
    /// At once. A setting for streams or accounts applies from the next one on.
    Live,
    /// Only when the server starts.
    Restart,
}

/// A setting as the manual lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The full name. For a host's setting, that is `host.domain` and so on.
    pub name: String,
    /// The allowed values, for people.
    pub allowed: String,
    /// When a change takes effect.
    pub reload: Reload,
}

/// A setting with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// The full name, with the domain of its host or the name of its table.
    pub name: String,
    /// The value, as the log shows it.
    pub value: String,
    /// True if that is its default.
    pub is_default: bool,
}

/// A part of the configuration: one table of the file.
pub(super) trait Component: Clone + Default + 'static {
    /// Every setting of the table.
    const SETTINGS: &'static [Setting<Self>];
    /// The keys that have no default.
    const REQUIRED: &'static [&'static str] = &[];

    /// Sets the defaults that depend on which other settings the table has.
    fn complete(&mut self, _table: &Table) {}
}

/// One setting of component `C`.
pub(super) struct Setting<C: 'static> {
    pub(super) key: &'static str,
    pub(super) reload: Reload,
    pub(super) field: &'static dyn Field<C>,
}

/// A setting that takes effect at a reload.
pub(super) const fn live<C>(key: &'static str, field: &'static dyn Field<C>) -> Setting<C> {
    Setting { key, reload: Reload::Live, field }
}

/// A setting that takes effect at a start.
pub(super) const fn restart<C>(key: &'static str, field: &'static dyn Field<C>) -> Setting<C> {
    Setting { key, reload: Reload::Restart, field }
}

/// A rule for the allowed values of type `T`.
pub(super) trait Rule<T>: Sync {
    /// The allowed values, for people.
    fn allowed(&self) -> String;

    /// Reads a value. `None` if it has a mistake, which the reader then reports.
    fn read(&self, node: &Node, reader: &mut Reader) -> Option<T>;

    /// The value as text.
    fn show(&self, value: &T) -> String;

    /// Adds the differences to `diff`.
    fn compare(&self, path: &str, reload: Reload, old: &mut T, new: &mut T, diff: &mut Diff) {
        let (old, new) = (self.show(old), self.show(new));
        if old != new {
            let change = Change { setting: path.to_owned(), old, new };
            match reload {
                Reload::Live => diff.applied.push(change),
                Reload::Restart => diff.needs_restart.push(change),
            }
        }
    }

    /// Copies the settings from `new` that can change at run time.
    fn apply(&self, reload: Reload, running: &mut T, new: &mut T)
    where
        T: Clone,
    {
        if reload == Reload::Live {
            running.clone_from(new);
        }
    }

    /// Adds the settings in this value to `list`. `path` is the name of the value.
    fn list(&self, path: &str, reload: Reload, list: &mut Vec<Listed>) {
        list.push(Listed { name: path.to_owned(), allowed: self.allowed(), reload });
    }

    /// Adds the settings in this value to `list`, with their values. `usual` is the default.
    fn values(&self, path: &str, value: &mut T, usual: &mut T, list: &mut Vec<Shown>) {
        let value = self.show(value);
        list.push(Shown { name: path.to_owned(), is_default: value == self.show(usual), value });
    }
}

/// A component's field and its rule.
pub(super) struct At<C, T, R>(pub(super) fn(&mut C) -> &mut T, pub(super) R);

/// [`At`] without the type of its field, so that one table can have all fields of a component.
pub(super) trait Field<C>: Sync {
    fn allowed(&self) -> String;
    fn read(&self, component: &mut C, node: &Node, reader: &mut Reader);
    fn compare(&self, path: &str, reload: Reload, old: &mut C, new: &mut C, diff: &mut Diff);
    fn apply(&self, reload: Reload, running: &mut C, new: &mut C);
    fn list(&self, path: &str, reload: Reload, list: &mut Vec<Listed>);
    fn values(&self, path: &str, component: &mut C, usual: &mut C, list: &mut Vec<Shown>);
}

impl<C, T: Clone, R: Rule<T>> Field<C> for At<C, T, R> {
    fn allowed(&self) -> String {
        self.1.allowed()
    }

    fn read(&self, component: &mut C, node: &Node, reader: &mut Reader) {
        if let Some(value) = self.1.read(node, reader) {
            *(self.0)(component) = value;
        }
    }

    fn compare(&self, path: &str, reload: Reload, old: &mut C, new: &mut C, diff: &mut Diff) {
        self.1.compare(path, reload, (self.0)(old), (self.0)(new), diff);
    }

    fn apply(&self, reload: Reload, running: &mut C, new: &mut C) {
        self.1.apply(reload, (self.0)(running), (self.0)(new));
    }

    fn list(&self, path: &str, reload: Reload, list: &mut Vec<Listed>) {
        self.1.list(path, reload, list);
    }

    fn values(&self, path: &str, component: &mut C, usual: &mut C, list: &mut Vec<Shown>) {
        self.1.values(path, (self.0)(component), (self.0)(usual), list);
    }
}

/// One setting that differs between two configurations, with both values as text.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Change {
    /// The setting's full name.
    pub setting: String,
    /// The value in force.
    pub old: String,
    /// The value in the file.
    pub new: String,
}

/// The effect of a reload on the settings that changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Diff {
    /// Settings that apply since the reload.
    pub applied: Vec<Change>,
    /// Settings that apply after the next start.
    pub needs_restart: Vec<Change>,
}

/// Reads a tree, and collects every mistake.
#[derive(Default)]
pub(super) struct Reader {
    pub(super) mistakes: Vec<Mistake>,
    /// The addresses to listen on that were read so far, with their settings.
    pub(super) addresses: Vec<(std::net::SocketAddr, String)>,
    /// True if parts of the file could not be read. Then no setting can be reported as missing.
    pub(super) is_partial: bool,
    path: Vec<String>,
}

impl Reader {
    /// The full name of the setting that is being read.
    pub(super) fn setting(&self) -> String {
        self.path.join(".")
    }

    /// Adds a mistake of the setting that is being read.
    pub(super) fn mistake(&mut self, place: &Place, what: String, allowed: String) {
        let setting = self.setting();
        self.mistakes.push(Mistake {
            severity: Severity::Error,
            place: place.clone(),
            setting,
            what,
            allowed,
        });
    }

    /// Adds a mistake of the setting at `path` of `root`. If the setting is missing, its table is the place.
    pub(super) fn at(&mut self, root: &Table, path: &[&str], what: &str, allowed: &str) {
        let written = (1..=path.len()).rev().find_map(|length| root.node(path.get(..length)?));
        let place = written.map_or(Place::Whole, |node| node.place.clone());
        self.within(&path.join("."), |reader| reader.mistake(&place, what.to_owned(), allowed.to_owned()));
    }

    /// Adds a mistake for a value of the wrong type.
    pub(super) fn wrong_type(&mut self, node: &Node, allowed: String) {
        self.mistake(&node.place, format!("is {}", node.kind()), allowed);
    }

    /// The text of a value. A value of another type is a mistake.
    pub(super) fn text<'n>(&mut self, node: &'n Node, allowed: impl FnOnce() -> String) -> Option<&'n str> {
        let text = node.text();
        if text.is_none() {
            self.wrong_type(node, allowed());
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

    /// Reads one table as a component; `place` is the table's.
    pub(super) fn component<C: Component>(&mut self, table: &Table, place: &Place) -> C {
        let mut component = C::default();
        for entry in &table.entries {
            let setting = C::SETTINGS.iter().find(|setting| setting.key == entry.key);
            self.within(&entry.key, |reader| match setting {
                Some(setting) => setting.field.read(&mut component, &entry.node, reader),
                None => reader.unknown::<C>(&entry.key, &entry.key_place),
            });
        }
        for setting in C::SETTINGS.iter().filter(|setting| C::REQUIRED.contains(&setting.key)) {
            if table.get(setting.key).is_none() && !self.is_partial {
                self.mistake(place, format!("lacks {}", setting.key), setting.field.allowed());
            }
        }
        component.complete(table);
        component
    }

    fn unknown<C: Component>(&mut self, key: &str, place: &Place) {
        let keys = C::SETTINGS.iter().map(|setting| setting.key);
        let what = format!("is no setting{}", suggestion(key, keys.clone(), ""));
        self.mistake(place, what, keys.collect::<Vec<_>>().join(", "));
    }
}

/// A component inside another one: a table in a table.
pub(super) struct Section;

impl<C: Component> Rule<C> for Section {
    fn allowed(&self) -> String {
        "a table".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<C> {
        let Value::Table(table) = &node.value else {
            reader.wrong_type(node, Rule::<C>::allowed(self));
            return None;
        };
        Some(reader.component(table, &node.place))
    }

    fn show(&self, _value: &C) -> String {
        String::new()
    }

    fn compare(&self, path: &str, _reload: Reload, old: &mut C, new: &mut C, diff: &mut Diff) {
        for setting in C::SETTINGS {
            setting.field.compare(&join(path, setting.key), setting.reload, old, new, diff);
        }
    }

    fn apply(&self, _reload: Reload, running: &mut C, new: &mut C) {
        for setting in C::SETTINGS {
            setting.field.apply(setting.reload, running, new);
        }
    }

    fn list(&self, path: &str, _reload: Reload, list: &mut Vec<Listed>) {
        for setting in C::SETTINGS {
            setting.field.list(&join(path, setting.key), setting.reload, list);
        }
    }

    fn values(&self, path: &str, value: &mut C, usual: &mut C, list: &mut Vec<Shown>) {
        for setting in C::SETTINGS {
            setting.field.values(&join(path, setting.key), value, usual, list);
        }
    }
}

/// The full name of `key` below `path`.
pub(super) fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}
