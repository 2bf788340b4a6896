//! XEP-0288 Bidirectional Server-to-Server Connections, version 1.0.1: both servers send stanzas on one connection,
//! for the pair of domains that was verified. Further domains of the receiving server by dialback are not implemented.
//! The receiving server is told to open another connection for them.

use stentor_xml::RawElement;
use stentor_xmpp::{InvalidStanzaError, Jid, StanzaCondition, StanzaError, StreamCondition, StreamError, ns};

use super::dialback::{self, DialbackElement, DialbackKind, DialbackVerdict};
use super::initiating::InitiatingAction;
use super::read_stanza;
use crate::stage::append;

/// 2.1: the offer, as a stream feature.
pub(super) const OFFER: &str = "<bidi xmlns='urn:xmpp:features:bidi'/>";
/// 2.2: the request.
pub(super) const REQUEST: &str = "<bidi xmlns='urn:xmpp:bidi'/>";

/// True if the peer offers bidirectional streams. Some servers use the namespace of the request.
pub(super) fn is_offered(features: &RawElement<'_>) -> bool {
    [ns::BIDI_FEATURE, ns::BIDI].iter().any(|namespace| features.child("bidi", namespace).is_some())
}

/// True if the peer requests a bidirectional stream. Some servers use the namespace of the offer.
pub(super) fn is_request(element: &RawElement<'_>) -> bool {
    [ns::BIDI, ns::BIDI_FEATURE].iter().any(|namespace| element.is("bidi", namespace))
}

/// Reads a stanza from the server that accepted the stream. It must go from that server's domain to ours.
pub(super) fn read(
    element: &RawElement<'_>,
    ours: &str,
    theirs: &str,
) -> Result<InitiatingAction, StreamError> {
    let check = |address: Option<&Jid>, domain: &str, condition: StreamCondition| match address {
        Some(address) if address.domain() == domain => Ok(()),
        Some(_) => Err(StreamError::from(condition)),
        None => Err(StreamCondition::ImproperAddressing.into()),
    };
    match read_stanza(element, ns::SERVER, |domain| domain == theirs) {
        Ok(stanza) => {
            check(stanza.from(), theirs, StreamCondition::InvalidFrom)?;
            check(stanza.to(), ours, StreamCondition::HostUnknown)?;
            super::block_lists::check_size(&stanza)?;
            Ok(InitiatingAction::Stanza(stanza))
        }
        Err(InvalidStanzaError::Stanza(response)) => {
            check(response.to(), theirs, StreamCondition::InvalidFrom)?;
            Ok(InitiatingAction::Answered(Some(response)))
        }
        Err(InvalidStanzaError::Drop) => Ok(InitiatingAction::Answered(None)),
        Err(InvalidStanzaError::Stream(error)) => Err(error),
    }
}

/// Refuses a dialback key of the server that accepted the stream, with which it wants to send for a further pair of
/// domains.
pub(super) fn reject_key(element: &RawElement<'_>, out: &mut Vec<u8>) {
    let request = DialbackElement::parse(element)
        .filter(|request| request.kind == DialbackKind::Result && request.verdict.is_none());
    if let Some(DialbackElement { from, to, .. }) = request {
        let text = "Open a separate connection for this domain.";
        let error = StanzaError::from(StanzaCondition::NotAllowed).with_text(text);
        let verdict = DialbackVerdict::Error(error);
        append(out, |out| dialback::write_verdict(DialbackKind::Result, &to, &from, None, &verdict, out));
    }
}
