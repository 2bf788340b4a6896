//! The data of accounts that the dump and the database have in the same form.

use super::terms::values;
use crate::collector::ImportCollector;
use crate::erlang::ErlangTerm;
use crate::error::Result;
use crate::groups::name_note;
use crate::xml::{self, VCARD};
use stentor_transfer::{TransferMessage, TransferOwner, TransferRecord, TransferRosterItem};
use stentor_xml::{Element, ElementRef};

/// The reason for a rule of a privacy list that is no block.
pub(crate) const OTHER_RULE: &str = "rules of privacy lists that do not block an address completely";

/// Reports each field of a row that has a value, and is not in the space-separated list `known`. A later version may
/// keep a ban or an access rule there.
pub(super) fn report_unknown_fields<'a>(
    (table, name): (&str, &str),
    known: &str,
    filled: impl Iterator<Item = &'a String>,
    collector: &ImportCollector<'_>,
) -> Result {
    for field in filled.filter(|field| !known.split(' ').any(|known_field| known_field == *field)) {
        collector
            .report_omitted(name, &format!("the field {field} of ejabberd's table {table} is not read"))?;
    }
    Ok(())
}

/// Imports a row of the roster. `ask` is `out` if the user has asked, `in` if the contact has, or `both`.
pub(super) fn contact(
    owner: &TransferOwner,
    mut contact: TransferRosterItem,
    ask: &str,
    status: &str,
    collector: &ImportCollector<'_>,
) -> Result {
    contact.asks = matches!(ask, "out" | "both" | "subscribe");
    contact.name = contact.name.filter(|name| !name.is_empty());
    if matches!(ask, "in" | "both") {
        collector
            .add(owner, TransferRecord::Request { jid: contact.jid.clone(), xml: xml::request(status) })?;
    }
    // A request alone is no contact yet.
    if ask == "in"
        && !contact.is_to
        && !contact.is_approved
        && contact.name.is_none()
        && contact.groups.is_empty()
    {
        return Ok(());
    }
    collector.add(owner, TransferRecord::Contact(contact))
}

/// Imports a vCard. It has the name by which the members of shared groups know the account.
pub(super) fn card(owner: &TransferOwner, xml: String, collector: &ImportCollector<'_>) -> Result {
    if let Ok(card) = Element::parse(&xml, VCARD) {
        let mut names =
            ["NICKNAME", "FN"].into_iter().filter_map(|field| card.child(field, VCARD)).map(ElementRef::text);
        if let Some(name) = names.find(|name| !name.is_empty()) {
            collector.remember(&name_note(&owner.to_string()), &name)?;
        }
    }
    collector.add(owner, TransferRecord::Card(xml))
}

/// The preferences for the archive. The lists have addresses as tuples.
pub(super) fn preferences(default: &str, always: &ErlangTerm, never: &ErlangTerm) -> TransferRecord {
    TransferRecord::Preferences { default: default.to_owned(), always: values(always), never: values(never) }
}

/// An archived message. Its id is its time in microseconds.
pub(super) fn archived(microseconds: u64, xml: String) -> TransferMessage {
    let id = Some(microseconds.to_string());
    let at = microseconds / 1_000;
    TransferMessage { id, at, xml, is_archived: true, ..TransferMessage::default() }
}
