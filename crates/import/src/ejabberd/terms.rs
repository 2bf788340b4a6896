//! Addresses, times, XML and settings as Erlang terms.

use crate::erlang::ErlangTerm;
use crate::xml::{push_attribute, push_name};
use stentor_xml::escape_text;

/// The text of a term. Bytes that are not UTF-8 are replaced.
pub(super) fn text(term: &ErlangTerm) -> String {
    match term {
        ErlangTerm::Bytes(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        ErlangTerm::Integer(number) => number.to_string(),
        _ => term.text().unwrap_or_default().to_owned(),
    }
}

/// The address in `{User, Host}`, `{User, Host, Resource}` or `{jid, …}`.
pub(super) fn address(term: &ErlangTerm) -> String {
    let first = if term.at(0).is_atom("jid") { 4 } else { 0 };
    let [user, host, resource] = [0, 1, 2].map(|at| text(term.at(first + at)));
    let bare = if user.is_empty() { host } else { format!("{user}@{host}") };
    if resource.is_empty() { bare } else { format!("{bare}/{resource}") }
}

/// The account in a key that begins with user and host.
pub(super) fn account(key: &ErlangTerm) -> String {
    format!("{}@{}", text(key.at(0)), text(key.at(1)))
}

/// `{Mega, Seconds, Micro}` in microseconds. Zero if it is no time.
pub(super) fn microseconds(time: &ErlangTerm) -> u64 {
    let part = |at| time.at(at).number().unwrap_or(0);
    (0..3).fold(0_u64, |sum, at| sum.saturating_mul(1_000_000).saturating_add(part(at)))
}

/// A setting as the values of a field.
pub(super) fn values(term: &ErlangTerm) -> Vec<String> {
    match term {
        ErlangTerm::List(terms) => terms
            .iter()
            .map(|item| if item.parts().is_empty() { text(item) } else { address(item) })
            .collect(),
        term => vec![text(term)],
    }
}

/// The element in `{xmlel, Name, Attributes, Children}`. `None` if it is none, or not UTF-8.
pub(super) fn to_xml(element: &ErlangTerm) -> Option<String> {
    let mut out = String::new();
    write(element, &mut out).map(|()| out)
}

/// This recurses as deep as the parser allows.
fn write(element: &ErlangTerm, out: &mut String) -> Option<()> {
    if !element.at(0).is_atom("xmlel") {
        return None;
    }
    let name = element.at(1).text()?;
    out.push('<');
    push_name(name, out)?;
    for attribute in element.at(2).parts() {
        push_attribute(attribute.at(0).text()?, attribute.at(1).text()?, out)?;
    }
    out.push('>');
    for child in element.at(3).parts() {
        match child.at(0).is_atom("xmlcdata") {
            true => escape_text(child.at(1).text()?, out),
            false => write(child, out)?,
        }
    }
    out.extend(["</", name, ">"]);
    Some(())
}
