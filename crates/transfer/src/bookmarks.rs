//! Converts the bookmark of a room between its legacy form (XEP-0048) and its native form (XEP-0402). An import and the
//! requests of legacy clients both need this.
//!
//! Clients add settings of their own to both forms. Those of the legacy form are kept in one extension of the native form,
//! a legacy `<conference/>`. Other extensions are not shown to legacy clients, so these cannot lose them.

use stentor_xml::{Element, ElementBuilder, ElementRef};

/// The namespace of the native form, which is also the name of its node.
pub const NATIVE: &str = "urn:xmpp:bookmarks:1";
/// The namespace of the legacy form, which is also the name of its node.
pub const LEGACY: &str = "storage:bookmarks";

/// The attributes that both forms have.
const COMMON_ATTRIBUTES: [&str; 2] = ["name", "autojoin"];

/// The native form of a legacy bookmark. It keeps what only `before`, the stored native form, can express.
#[must_use]
pub fn to_native(legacy: ElementRef<'_>, before: Option<&Element>) -> Element {
    let mut native = copy_common_content(ElementBuilder::new("conference", NATIVE), legacy, NATIVE);
    for child in before.into_iter().flat_map(Element::children) {
        if !is_common_child(child) && !child.is("extensions", NATIVE) {
            native = native.child(child);
        }
    }
    let settings = copy_other_content(ElementBuilder::new("conference", LEGACY), legacy).build();
    let old_extensions = before.and_then(|before| before.child("extensions", NATIVE));
    let mut extensions: Vec<_> = old_extensions.into_iter().flat_map(ElementRef::children).collect();
    // An empty `<extensions/>` stays, so that an unchanged bookmark is not published again.
    let was_empty = old_extensions.is_some() && extensions.is_empty();
    extensions.retain(|extension| !extension.is("conference", LEGACY));
    if settings.root().attributes().next().is_some() || settings.children().next().is_some() {
        extensions.push(settings.root());
    }
    if was_empty || !extensions.is_empty() {
        native = extensions.into_iter().fold(native.open("extensions", NATIVE), ElementBuilder::child);
    }
    native.build()
}

/// The legacy form of the native bookmark of the room `jid`.
#[must_use]
pub fn to_legacy(jid: &str, native: &Element) -> Element {
    let legacy = ElementBuilder::new("conference", LEGACY).attr("jid", jid);
    let legacy = copy_common_content(legacy, native.root(), LEGACY);
    let extensions = native.child("extensions", NATIVE);
    match extensions.and_then(|extensions| extensions.child("conference", LEGACY)) {
        Some(settings) => copy_other_content(legacy, settings).build(),
        None => legacy.build(),
    }
}

/// True if both forms have this child.
fn is_common_child(child: ElementRef<'_>) -> bool {
    matches!(child.name(), "nick" | "password")
}

/// Copies the content that both forms have, into this namespace.
fn copy_common_content(mut room: ElementBuilder, from: ElementRef<'_>, namespace: &str) -> ElementBuilder {
    for name in COMMON_ATTRIBUTES {
        if let Some(value) = from.attribute(name) {
            room = room.attr(name, value);
        }
    }
    for child in from.children().filter(|child| is_common_child(*child)) {
        room = room.open(child.name(), namespace).text(&child.text()).close();
    }
    room
}

/// Copies the content of a legacy bookmark that XEP-0048 does not define, except for attributes with a namespace.
fn copy_other_content(mut room: ElementBuilder, from: ElementRef<'_>) -> ElementBuilder {
    for attribute in from.attributes() {
        let is_defined = attribute.name == "jid" || COMMON_ATTRIBUTES.contains(&attribute.name);
        if !is_defined && attribute.namespace.is_empty() {
            room = room.attr(attribute.name, attribute.value);
        }
    }
    from.children().filter(|child| !is_common_child(*child)).fold(room, ElementBuilder::child)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn legacy(attributes: &str, children: &str) -> Element {
        let xml = format!(
            "<conference xmlns='{LEGACY}' jid='r@c.example' name='R'{attributes}><nick>N</nick>{children}</conference>"
        );
        Element::parse(&xml, "").unwrap()
    }

    #[test]
    fn settings_of_both_forms_survive_conversions() {
        let native = format!(
            "<conference xmlns='{NATIVE}' name='R'><nick>N</nick><extensions><pin xmlns='x'/></extensions></conference>"
        );
        let native = Element::parse(&native, "").unwrap();
        assert_eq!(to_legacy("r@c.example", &native), legacy("", ""));

        let with_settings = legacy(" minimize='1'", "<print_status>all</print_status><minimize xmlns='y'/>");
        let changed = to_native(with_settings.root(), Some(&native));
        assert_eq!(to_legacy("r@c.example", &changed), with_settings);
        assert_eq!(to_native(with_settings.root(), Some(&changed)), changed);
        // A legacy client can remove its own settings, and no others.
        assert_eq!(to_native(legacy("", "").root(), Some(&changed)), native);
    }
}
