//! XEP-0359 Unique and Stable Stanza IDs, version 0.7.0: adds an archive's id to a message, and removes forged ids.

use crate::Hosts;
use stentor_xmpp::{BareJid, Jid, Stanza, ns};

/// Adds the id that a message has in the archive of `by`.
pub fn add_stanza_id(stanza: &mut Stanza, by: &BareJid, id: &str) {
    stanza.push_empty("stanza-id", ns::STANZA_IDS, &[("by", by.as_str()), ("id", id)]);
}

/// Removes ids that pretend to be from this account (5, business rule 3).
pub fn strip_own(stanza: &mut Stanza, by: &BareJid) {
    strip(stanza, |claimed| BareJid::parse(claimed).map_or(true, |claimed| claimed == *by));
}

/// Removes ids that a client added in the name of a host or account of this server. This happens before the message
/// goes anywhere.
pub fn strip_forged(stanza: &mut Stanza, hosts: &Hosts) {
    let is_ours = |by: &str| Jid::parse(by).map_or(true, |by| hosts.serves(by.domain()));
    strip(stanza, is_ours);
    crate::stanza::xep_0203_delay::strip_forged(stanza, is_ours);
}

fn strip(stanza: &mut Stanza, is_ours: impl Fn(&str) -> bool) {
    if !stanza.has_child("stanza-id", ns::STANZA_IDS) {
        return;
    }
    let whole = stanza.clone();
    stanza.remove(|child| {
        child.is("stanza-id", ns::STANZA_IDS) && whole.element(child).attribute("by").is_none_or(&is_ours)
    });
}
