//! Addresses in an export (XEP-0227 1.1), as Prosody and ejabberd prepare them: by RFC 6122, which refuses some that
//! are valid here. Examples are a digit after right-to-left text, and for ejabberd an emoji. One such address can end
//! ejabberd's whole import.

use super::peers::ExportTarget;
use crate::xml::{CLIENT, push_attribute, serialize};
use std::borrow::Cow;
use stentor_xml::Element;
use stringprep::tables::unassigned_code_point;

/// A stringprep profile (RFC 3454).
type Profile = fn(&str) -> Result<Cow<'_, str>, stringprep::Error>;

impl ExportTarget {
    /// Returns the server's spelling of an address, or `None` if the server refuses it.
    pub(super) fn prepare_address(self, jid: &str) -> Option<String> {
        if jid.is_ascii() {
            return Some(jid.to_owned());
        }
        let (bare, resource) = match jid.split_once('/') {
            Some((bare, resource)) => (bare, Some(resource)),
            None => (jid, None),
        };
        let mut prepared = match bare.split_once('@') {
            Some((local, domain)) => {
                let local = self.prepare_part(local, stringprep::nodeprep)?;
                let domain = self.prepare_part(domain, stringprep::nameprep)?;
                format!("{local}@{domain}")
            }
            None => self.prepare_part(bare, stringprep::nameprep)?,
        };
        if let Some(resource) = resource {
            prepared.push('/');
            prepared.push_str(&self.prepare_part(resource, stringprep::resourceprep)?);
        }
        Some(prepared)
    }

    fn prepare_part(self, part: &str, profile: Profile) -> Option<String> {
        if !part.contains(unassigned_code_point) {
            return profile(part).ok().map(Cow::into_owned);
        }
        // Only Prosody allows characters that Unicode 3.2 did not have. They have no direction there.
        let is_valid = self == Self::Prosody && profile(&part.replace(unassigned_code_point, "-")).is_ok();
        is_valid.then(|| part.to_owned())
    }

    /// Returns a stanza without those resources of its sender and recipient that the server refuses. `None` if it also
    /// refuses one of the bare addresses.
    pub(super) fn prepare_stanza(self, xml: &str) -> Option<String> {
        let stanza = Element::parse(xml, CLIENT).ok()?;
        let mut prepared = serialize(stanza.root());
        for name in ["from", "to"] {
            if let Some(jid) = stanza.attribute(name)
                && self.prepare_address(jid).is_none()
            {
                let bare = self.prepare_address(jid.split('/').next()?)?;
                prepared = prepared.replacen(&attribute(name, jid), &attribute(name, &bare), 1);
            }
        }
        Some(prepared)
    }
}

/// Returns an attribute as [`serialize`] writes it.
fn attribute(name: &str, value: &str) -> String {
    let mut xml = String::new();
    push_attribute(name, value, &mut xml);
    xml
}
