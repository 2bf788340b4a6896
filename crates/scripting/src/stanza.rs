//! The stanza of a hook, as a script sees it. A field is read only when the script asks for it.

use std::collections::HashSet;
use std::rc::Rc;

use mlua::{BorrowedStr, Error, Lua, Result, Table, UserData, UserDataFields, UserDataMethods};
use stentor_entity_core::scripts::XHTML_IM;
use stentor_xml::{ElementContent, ElementRef};
use stentor_xmpp::{Jid, Stanza, StanzaType, ns};

use crate::engine::RunningCall;
use crate::limits::VALUE_DEPTH_MAX;

/// Stands for the stanza of the running call.
pub(crate) struct StanzaHandle(pub Rc<RunningCall>);

impl StanzaHandle {
    fn read<T>(&self, read: impl FnOnce(&Stanza) -> T) -> Result<T> {
        self.0.with(|call| call.stanza.as_ref().map(read).ok_or_else(|| "this hook has no stanza".to_owned()))
    }

    /// The first matching child, as a table.
    fn child(&self, lua: &Lua, name: Option<&str>, namespace: Option<&str>) -> Result<Option<Table>> {
        let fits = |wanted: Option<&str>, given: &str| wanted.is_none_or(|wanted| wanted == given);
        let (size, child) = self.read(|stanza| {
            let child =
                stanza.children().find(|child| fits(name, child.name) && fits(namespace, child.namespace));
            (child.map_or(0, |child| child.bytes.len()), child.map(|child| stanza.element(child)))
        })?;
        self.0.budget.charge_step(size)?;
        child.map(|child| tree(lua, child.root(), 0)).transpose()
    }

    /// All matching children, as a list of tables.
    fn children_named(&self, lua: &Lua, name: &str, namespace: Option<&str>) -> Result<Table> {
        // With a copy of the stanza, only one child at a time is parsed outside of the interpreter's memory limit.
        let stanza = self.read(Stanza::clone)?;
        self.0.budget.charge_step(stanza.size())?;
        let list = lua.create_table()?;
        for child in stanza.children() {
            if child.name == name && namespace.is_none_or(|wanted| wanted == child.namespace) {
                self.0.budget.charge_step(0)?;
                let element = stanza.element(child);
                list.raw_push(tree(lua, element.root(), 0)?)?;
            }
        }
        Ok(list)
    }
}

/// An element as a read-only table. It is built in the interpreter, so the memory limit applies.
fn tree(lua: &Lua, element: ElementRef<'_>, depth: usize) -> Result<Table> {
    if depth > VALUE_DEPTH_MAX {
        return Err(Error::runtime(format!("the element is nested more than {VALUE_DEPTH_MAX} levels deep")));
    }
    let attributes =
        lua.create_table_from(element.attributes().map(|attribute| (attribute.name, attribute.value)))?;
    let children = lua.create_table()?;
    for child in element.children() {
        children.raw_push(tree(lua, child, depth + 1)?)?;
    }
    attributes.set_readonly(true);
    children.set_readonly(true);
    let table = lua.create_table_with_capacity(0, 5)?;
    table.raw_set("name", element.name())?;
    table.raw_set("namespace", element.namespace())?;
    table.raw_set("text", element.text())?;
    table.raw_set("attributes", attributes)?;
    table.raw_set("children", children)?;
    table.set_readonly(true);
    Ok(table)
}

fn stanza_type(stanza: &Stanza) -> &'static str {
    match stanza.stanza_type() {
        StanzaType::Message(kind) => kind.name().unwrap_or("normal"),
        StanzaType::Presence(kind) => kind.name().unwrap_or("available"),
        StanzaType::Iq(kind) => kind.name(),
    }
}

/// The texts in all languages, so that none passes a filter unseen. The formatted copy (XEP-0071) follows if it has
/// words that they lack.
fn body_text(stanza: &Stanza) -> Option<String> {
    let mut texts = Vec::new();
    for body in stanza.children().filter(|child| child.is("body", ns::CLIENT)) {
        let body = stanza.element(body);
        texts.push(body.text());
        // RFC 6121 5.2.3 forbids nested elements. A client may show the text with them, or without.
        if body.children().next().is_some() {
            texts.push(body.root().text_content());
        }
    }
    let mut formatted = String::new();
    for html in stanza.children().filter(|child| child.namespace == XHTML_IM) {
        append_shown_text(stanza.element(html).root(), &mut formatted);
    }
    if !formatted.is_empty() {
        let known: HashSet<&str> = texts.iter().flat_map(|text| words(text)).collect();
        if words(&formatted).any(|word| !known.contains(word)) {
            texts.push(formatted.trim().to_owned());
        }
    }
    texts.into_iter().reduce(|all, next| format!("{all}\n{next}"))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// Appends the text that a client shows for an element of XHTML.
fn append_shown_text(element: ElementRef<'_>, text: &mut String) {
    let mut open = vec![element.content()];
    while let Some(contents) = open.last_mut() {
        match contents.next() {
            Some(ElementContent::Element(child)) => {
                if matches!(child.name(), "body" | "p" | "br" | "li" | "div" | "blockquote") {
                    text.push('\n');
                }
                open.push(child.content());
            }
            Some(ElementContent::Text(part)) => text.push_str(part),
            None => _ = open.pop(),
        }
    }
}

impl UserData for StanzaHandle {
    fn add_fields<F: UserDataFields<Self>>(fields: &mut F) {
        fields.add_field_method_get("from", |_, this| this.read(|stanza| stanza.from().map(Jid::to_string)));
        fields.add_field_method_get("to", |_, this| this.read(|stanza| stanza.to().map(Jid::to_string)));
        fields.add_field_method_get("id", |_, this| this.read(|stanza| stanza.id().map(str::to_owned)));
        fields.add_field_method_get("type", |_, this| this.read(stanza_type));
        fields.add_field_method_get("payload", |lua, this| this.child(lua, None, None));
        fields.add_field_method_get("body", |_, this| {
            let body = this.read(body_text)?;
            this.0.budget.charge_step(body.as_ref().map_or(0, String::len)).map(|()| body)
        });
        fields.add_field_method_set("body", |_, this, text: Option<BorrowedStr>| {
            this.0.budget.charge_step(this.read(Stanza::size)?)?;
            if this.read(body_text)?.as_deref() == text.as_deref() {
                Ok(())
            } else {
                this.0.with(|call| call.set_body(text.as_deref()))
            }
        });
    }

    fn add_methods<M: UserDataMethods<Self>>(methods: &mut M) {
        methods.add_method("child", |lua, this, (name, namespace): (String, Option<String>)| {
            this.child(lua, Some(&name), namespace.as_deref())
        });
        methods.add_method("children_named", |lua, this, (name, namespace): (String, Option<String>)| {
            this.children_named(lua, &name, namespace.as_deref())
        });
        methods.add_method("add", |_, this, xml: BorrowedStr| {
            this.0.budget.charge_step(this.read(Stanza::size)? + xml.len())?;
            this.0.with(|call| call.add_child(&xml))
        });
        methods.add_method("remove", |_, this, (name, namespace): (String, String)| {
            this.0.with(|call| call.remove_children(&name, &namespace))
        });
    }
}
