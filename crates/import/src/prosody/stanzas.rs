//! XML as Prosody stores it: a table with `name`, `attr`, and the children by position.

use crate::lua::LuaValue;
use crate::xml::{push_attribute, push_name};
use stentor_xml::{XML_NS, escape_text};

/// The element in a table. With `is_item`, the attributes that an archive has added are dropped. `None` if it is no
/// element, or not UTF-8.
pub(super) fn to_xml(element: &LuaValue, is_item: bool) -> Option<String> {
    // A usual message then needs no second allocation.
    let mut out = String::with_capacity(512);
    write(element, is_item, &mut out).map(|()| out)
}

/// This recurses as deep as the parsers of Lua and JSON allow.
fn write(element: &LuaValue, is_item: bool, out: &mut String) -> Option<()> {
    let name = element.get("name").text()?;
    out.push('<');
    push_name(name, out)?;
    // Lua's tables have no order, and the same data must give the same text.
    let mut attributes: Vec<_> = element.get("attr").keyed().collect();
    attributes.sort_by(|(one, _), (other, _)| one.cmp(other));
    for (number, (name, value)) in attributes.into_iter().enumerate() {
        let value = value.text()?;
        match name.split_once('\u{1}') {
            None if is_item && matches!(&*name, "stamp" | "stamp_legacy") => {}
            None => push_attribute(&name, value, out)?,
            Some((XML_NS, name)) => push_attribute(&format!("xml:{name}"), value, out)?,
            Some((namespace, name)) => {
                push_attribute(&format!("xmlns:ns{number}"), namespace, out)?;
                push_attribute(&format!("ns{number}:{name}"), value, out)?;
            }
        }
    }
    out.push('>');
    for child in element.list() {
        match child {
            LuaValue::Text(_) => escape_text(child.text()?, out),
            _ => write(child, false, out)?,
        }
    }
    out.extend(["</", name, ">"]);
    Some(())
}
