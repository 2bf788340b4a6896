//! Finds the host and the port in the links of imported files. The old servers store them only inside of messages.

use stentor_transfer::TransferRecord;
use stentor_xml::Element;

use crate::collector::{ImportCollector, LASTING};
use crate::error::Result;
use crate::limits::{LINK_ORIGIN_BYTES_MAX, LINK_ORIGINS_MAX};
use crate::xml::CLIENT;

/// Apps attach the link of an unencrypted file in this namespace (XEP-0066).
const OOB: &str = "jabber:x:oob";

/// Adds the origin of a link to the report, once both the link and its file have been seen. Either can come first.
pub(crate) fn observe(record: &TransferRecord, collector: &ImportCollector<'_>) -> Result {
    let origin = match record {
        TransferRecord::File { slot, .. } => {
            collector.remember(&format!("{LASTING}file {slot}"), &true)?;
            collector.remembered::<String>(&format!("{LASTING}link {slot}"))?
        }
        TransferRecord::Message(message) => {
            let url = attached_url(&message.xml);
            let Some((origin, slot)) = url.as_deref().and_then(origin_and_slot) else { return Ok(()) };
            collector.remember(&format!("{LASTING}link {slot}"), &origin)?;
            collector.remembered::<bool>(&format!("{LASTING}file {slot}"))?.map(|_| origin.to_owned())
        }
        _ => None,
    };
    let origins = &mut collector.report.borrow_mut().link_origins;
    if origins.len() < LINK_ORIGINS_MAX {
        origins.extend(origin);
    }
    Ok(())
}

fn attached_url(message: &str) -> Option<String> {
    // Few messages have one, and parsing all would slow the import down.
    if !message.contains(OOB) {
        return None;
    }
    Some(Element::parse(message, CLIENT).ok()?.child("x", OOB)?.child("url", OOB)?.text())
}

/// The scheme, host and port of a URL, and the random part before the file's name.
fn origin_and_slot(url: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = url.split_once("://")?;
    let (authority, path) = rest.split_once('/')?;
    let origin = url.get(..scheme.len() + "://".len() + authority.len())?;
    // A user wrote it, and the operator will read it as advice.
    let is_plain = origin.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.:/[]".contains(&byte));
    (is_plain && origin.len() <= LINK_ORIGIN_BYTES_MAX).then_some((origin, path.rsplit('/').nth(1)?))
}
