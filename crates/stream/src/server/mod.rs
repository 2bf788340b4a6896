//! Streams between servers (RFC 6120 4 to 6, XEP-0178 1.2, XEP-0198 1.6.3, XEP-0220 1.1.1, XEP-0288 1.0.1, XEP-0478
//! 0.2.0): bytes in, actions out.
//!
//! On each stream, only the server that opened it sends stanzas, unless both agree to use both directions.
//! [`InitiatingStream`] is for streams that we open, and [`ReceivingStream`] for streams that the peer opens. Both
//! are used like a client's stream: call `receive` with the bytes that were read, and execute the actions that it
//! returns.
//!
//! A peer proves its domain with its TLS certificate (SASL EXTERNAL), or by dialback on the same stream.
//! [`PeerRules`] say which domains may use dialback.
//!
//! Components have their own type of stream ([`ComponentStream`]).
//!
//! Resumption between servers is not implemented.

mod block_lists;
mod dialback;
mod header;
mod initiating;
mod negotiation;
mod receiving;
mod rejection;
mod rules;
mod secured;
mod xep_0114_components;
mod xep_0288_bidi;

pub use dialback::DialbackVerdict;
pub use initiating::{InitiatingAction, InitiatingStream, StreamPurpose};
pub use receiving::{
    DomainVerifier, LocalDomains, ReceivingAction, ReceivingStream, ReceivingStreamSettings,
};
pub use rejection::PeerRejection;
pub use rules::{PeerRule, PeerRules};
pub use xep_0114_components::{
    ComponentAction, ComponentCredentials, ComponentCredentialsMap, ComponentStream,
};

use stentor_xml::RawElement;
use stentor_xmpp::{
    InvalidStanzaError, Jid, Stanza, StanzaCondition, StanzaError, StreamCondition, prepare_domainpart,
};

/// The result of `receive`.
#[derive(Debug)]
pub enum PeerStreamProgress<A> {
    /// All input was read: call again with more.
    More,
    /// Do this, then call again with the input that is left, even if there is none.
    Action(A),
    /// The stream is over: write what is in `output`, then close the connection.
    Ended,
}

/// The state of this server's side of the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerOutputState {
    /// No header was written since the last restart.
    Nothing,
    Header,
    Close,
}

/// Reads a stanza of a peer. `is_proved` returns whether a domain is the peer's. A mistake that only one user of the
/// peer has made leaves the stream open, so that the other users can still send.
fn read_stanza(
    element: &RawElement<'_>,
    content_ns: &str,
    is_proved: impl Fn(&str) -> bool,
) -> Result<Stanza, InvalidStanzaError> {
    let refuse = |sender: Option<Jid>, condition: StanzaCondition, text: &'static str| {
        let error = StanzaError::from(condition).with_text(text);
        match sender.and_then(|sender| Stanza::reply_to_unreadable(element, sender, error)) {
            Some(reply) => InvalidStanzaError::Stanza(Box::new(reply)),
            None => InvalidStanzaError::Drop,
        }
    };
    if element.is_emptied() {
        let sender = element.attribute("from").and_then(|from| Jid::parse(&from).ok());
        let text = "The stanza has too many elements, attributes or namespaces, or is nested too deeply.";
        return Err(refuse(sender, StanzaCondition::PolicyViolation, text));
    }
    Stanza::from_raw(element, content_ns).map_err(|invalid| match invalid {
        InvalidStanzaError::Stream(error) if error.condition == StreamCondition::InvalidFrom => {
            let Some(domain) = domain_of_sender(element).filter(|domain| is_proved(domain.as_str())) else {
                return InvalidStanzaError::Stream(error);
            };
            // The reply goes to the domain, because it must not repeat the invalid address (RFC 6120 8.3.1).
            let text = "The address in 'from' has a part that is empty, too long, or has a character that is not allowed.";
            refuse(Some(domain), StanzaCondition::JidMalformed, text)
        }
        invalid => invalid,
    })
}

/// The domain of a stanza's sender. The rest of the address may be invalid.
fn domain_of_sender(stanza: &RawElement<'_>) -> Option<Jid> {
    let from = stanza.attribute("from")?;
    let bare = from.split_once('/').map_or(&*from, |(bare, _)| bare);
    let domain = bare.split_once('@').map_or(bare, |(_, domain)| domain);
    Jid::parse(&prepare_domainpart(domain).ok()?).ok()
}
