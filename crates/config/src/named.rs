//! Lists of tables that each have a name, such as `[[webhook]]`.

use super::cluster::is_label;
use super::host::change;
use super::limits::NAMED_MAX;
use super::setting::{Component, Diff, Listed, Reader, Reload, Rule, Section, Shown, join};
use super::tree::{Node, Value};

/// A table of such a list.
pub(super) trait Named: Component {
    /// The name in its header.
    const HEADER: &str;

    fn name(&self) -> &str;

    /// A digest of a file whose change a reload reports.
    fn content(&self) -> String {
        String::new()
    }
}

/// The name of such a table.
pub(super) struct Name;

impl Rule<String> for Name {
    fn allowed(&self) -> String {
        "1 to 63 lower-case letters, digits and -".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        if !is_label(text) {
            reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
        }
        is_label(text).then(|| text.to_owned())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// The list. Each name occurs once.
pub(super) struct Each;

impl<C: Named> Rule<Vec<C>> for Each {
    fn allowed(&self) -> String {
        format!("up to {NAMED_MAX} tables, each headed [[{}]]", C::HEADER)
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<Vec<C>> {
        let Value::List(items) = &node.value else {
            reader.wrong_type(node, Rule::<Vec<C>>::allowed(self));
            return None;
        };
        if items.len() > NAMED_MAX {
            reader.mistake(
                &node.place,
                format!("has {} entries", items.len()),
                Rule::<Vec<C>>::allowed(self),
            );
            return None;
        }
        let mut tables: Vec<C> = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            reader.within(&index.to_string(), |reader| {
                let Some(table): Option<C> = Section.read(item, reader) else { return };
                if !table.name().is_empty() && tables.iter().any(|other| other.name() == table.name()) {
                    let what = format!("has the name {}, which is there twice", table.name());
                    reader.mistake(&item.place, what, "each name once".to_owned());
                }
                tables.push(table);
            });
        }
        (tables.len() == items.len()).then_some(tables)
    }

    fn show(&self, value: &Vec<C>) -> String {
        let names: Vec<_> = value.iter().map(|table| table.name()).collect();
        format!("[{}]", names.join(", "))
    }

    fn compare(&self, path: &str, _: Reload, old: &mut Vec<C>, new: &mut Vec<C>, diff: &mut Diff) {
        for table in old.iter_mut() {
            let name = join(path, table.name());
            match new.iter_mut().find(|other| other.name() == table.name()) {
                Some(other) => {
                    Section.compare(&name, Reload::Live, table, other, diff);
                    let (old, new) = (table.content(), other.content());
                    diff.applied.extend((old != new).then(|| change(name, &old, &new)));
                }
                None => diff.applied.push(change(name, "defined", "not defined")),
            }
        }
        let added = new.iter().filter(|table| !old.iter().any(|other| other.name() == table.name()));
        diff.applied.extend(added.map(|table| change(join(path, table.name()), "not defined", "defined")));
    }

    fn list(&self, path: &str, reload: Reload, list: &mut Vec<Listed>) {
        Rule::<C>::list(&Section, path, reload, list);
    }

    fn values(&self, path: &str, tables: &mut Vec<C>, _: &mut Vec<C>, list: &mut Vec<Shown>) {
        for table in tables {
            Section.values(&join(path, table.name()), table, &mut C::default(), list);
        }
    }
}
