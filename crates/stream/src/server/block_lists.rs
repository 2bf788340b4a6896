//! The exception from the stanza size limit for the sources of block lists.
//!
//! Prosody has no pages for the items of a node, so it sends a whole list in one response. A stream from a configured
//! source therefore has higher limits, which only a response to one of this server's domains may use.

use stentor_xml::XmlLimits;
use stentor_xmpp::{IqType, Stanza, StanzaKind, StreamCondition, StreamError};

/// The limits of a stream from a source. The ids of 100,000 items take about 11 MB.
pub(super) const SOURCE_LIMITS: XmlLimits =
    XmlLimits { stanza_bytes_max: 14 << 20, elements_max: 200_000, ..XmlLimits::SERVER };

/// Parsing can add namespace declarations to a stanza, so this is above the limit of other streams.
const OTHER_STANZA_BYTES_MAX: usize = 2 * XmlLimits::SERVER.stanza_bytes_max as usize;

const _: () = assert!(SOURCE_LIMITS.stanza_bytes_max < XmlLimits::STORED.stanza_bytes_max);

/// Refuses a stanza that only passed because of [`SOURCE_LIMITS`], and cannot be a block list.
pub(super) fn check_size(stanza: &Stanza) -> Result<(), StreamError> {
    if stanza.size() <= OTHER_STANZA_BYTES_MAX {
        return Ok(());
    }
    let is_result = stanza.kind() == StanzaKind::Iq && stanza.iq_type() == IqType::Result;
    if is_result && stanza.to().is_some_and(|to| to.local().is_none()) {
        return Ok(());
    }
    Err(StreamError::new(StreamCondition::PolicyViolation)
        .with_text("The stanza is too large. Send a smaller one."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_result_for_a_domain_may_be_large() {
        let text = "x".repeat(OTHER_STANZA_BYTES_MAX);
        for (name, attributes, is_accepted) in [
            ("iq", "type='result' id='1' to='a.example'", true),
            ("iq", "type='result' id='1' to='juliet@a.example/x'", false),
            ("iq", "type='set' id='1' to='a.example'", false),
            ("message", "to='a.example'", false),
        ] {
            let stanza =
                Stanza::parse(&format!("<{name} {attributes}><a xmlns='urn:a'>{text}</a></{name}>")).unwrap();
            assert_eq!(check_size(&stanza).is_ok(), is_accepted, "{name} {attributes}");
        }
    }
}
