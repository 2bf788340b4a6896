//! The stage of a stream, and the common state of all stages.

use std::sync::Arc;

use stentor_xml::RawElement;
use stentor_xmpp::{BareJid, StanzaCondition, StreamCondition, StreamError, ns};

use crate::action::ClientStreamAction;
use crate::authentication::AuthenticationStage;
use crate::binding::BindingStage;
use crate::bound::BoundStage;
use crate::framing::StreamFraming;
use crate::limits::{REJECTIONS_MAX, STREAM_ID_BYTES};
use crate::settings::{ClientStreamSettings, TlsInfo, VirtualHost};
use crate::{EntropySource, header, xep_0198};

/// The stage of a stream.
#[derive(Debug)]
pub(crate) enum ClientStage {
    /// The client's header is awaited.
    Header(ClientSecurity),
    /// STARTTLS was offered to a client of this host.
    Clear(Arc<VirtualHost>),
    /// `<proceed/>` is written. The caller performs the handshake.
    Handshake(Arc<VirtualHost>),
    /// SASL was offered.
    Authenticating(Box<AuthenticationStage>),
    /// Resource binding was offered.
    Binding(Box<BindingStage>),
    /// The client has a resource, and stanzas are exchanged.
    Bound(Box<BoundStage>),
    /// The client has closed its stream. The server's is open for the remaining stanzas.
    PeerClosed,
    /// The server has closed its stream before a resource was bound. The client's is still open.
    Closing,
    /// The stream has ended.
    Ended,
}

/// The security of the connection before the next header.
#[derive(Debug)]
pub(crate) enum ClientSecurity {
    /// No TLS.
    Clear,
    /// TLS.
    Tls {
        tls: TlsInfo,
        /// The host of the stream on which TLS was negotiated. Nothing else of that stream is kept (RFC 6120
        /// 5.4.3.3).
        host: Option<Arc<VirtualHost>>,
    },
    /// TLS and SASL.
    Authenticated { host: Arc<VirtualHost>, account: BareJid },
}

/// The state of the server's side of the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientOutputState {
    /// No header was written since the last restart.
    Nothing,
    Header,
    Close,
}

/// The next stage, if it changes. Or the error that ends the stream.
pub(crate) type ClientTransition = Result<Option<ClientStage>, StreamError>;

/// The common state of all stages.
pub(crate) struct ClientStreamContext {
    pub(crate) settings: Arc<ClientStreamSettings>,
    pub(crate) entropy: EntropySource,
    pub(crate) framing: StreamFraming,
    pub(crate) sent: ClientOutputState,
    /// The language of the client's header.
    pub(crate) lang: Option<Box<str>>,
    /// The next request to the caller. Each step causes one at most.
    pub(crate) action: Option<ClientStreamAction>,
    /// The error that ended the stream. It is returned after the action.
    pub(crate) failed: Option<Box<StreamError>>,
    rejections: u8,
}

impl ClientStreamContext {
    pub(crate) fn new(
        settings: Arc<ClientStreamSettings>,
        entropy: EntropySource,
        framing: StreamFraming,
    ) -> Self {
        Self {
            settings,
            entropy,
            framing,
            sent: ClientOutputState::Nothing,
            lang: None,
            action: None,
            failed: None,
            rejections: 0,
        }
    }

    /// Random bytes from the caller.
    pub(crate) fn random<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        (self.entropy)(&mut bytes);
        bytes
    }

    /// Writes an element.
    pub(crate) fn write(&self, out: &mut Vec<u8>, write: impl FnOnce(&mut String)) {
        self.framing.write(out, write);
    }

    /// Writes the server's header.
    pub(crate) fn open(&mut self, from: Option<&str>, to: Option<&BareJid>, out: &mut Vec<u8>) {
        let id: [u8; STREAM_ID_BYTES] = self.random();
        self.framing.open(&header::attributes(from, to, id), out);
        self.sent = ClientOutputState::Header;
    }

    /// Counts a refused request. Too many of them end the stream.
    pub(crate) fn count_rejection(&mut self) -> ClientTransition {
        self.rejections = self.rejections.saturating_add(1);
        if self.rejections >= REJECTIONS_MAX {
            return Err(
                StreamError::new(StreamCondition::PolicyViolation).with_text("Too many refused requests.")
            );
        }
        Ok(None)
    }

    /// Resets the count after a successful registration, so that the client may register again.
    pub(crate) fn reset_rejections(&mut self) {
        self.rejections = 0;
    }

    /// Responds to a stream management request with `<failed/>` (XEP-0198 6).
    pub(crate) fn reject_sm_request(
        &mut self,
        condition: StanzaCondition,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        self.write(out, |out| xep_0198::write_failed(condition, None, out));
        self.count_rejection()
    }

    /// Handles an unexpected element in the same way in all stages without a resource.
    pub(crate) fn on_unexpected_element(
        &mut self,
        element: &RawElement<'_>,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        match (element.namespace(), element.name()) {
            // RFC 6120 4.9.3.12, 7.1: such stanzas are not handled.
            (ns::CLIENT, "message" | "presence" | "iq") => Err(StreamCondition::NotAuthorized.into()),
            // XEP-0198 3: "The server SHALL enforce this order".
            (ns::STREAM_MANAGEMENT, "enable" | "resume") => {
                self.reject_sm_request(StanzaCondition::UnexpectedRequest, out)
            }
            // XEP-0138 2.1. Compression is never offered, because it reveals the length of secrets, and can turn
            // small input into large.
            (COMPRESS, "compress") => {
                self.write(out, |out| {
                    out.push_str("<failure xmlns='");
                    out.push_str(COMPRESS);
                    out.push_str("'><unsupported-method/></failure>");
                });
                self.count_rejection()
            }
            // RFC 6120 5.4.2.2: the connection has TLS already, so the request fails and the stream ends.
            (ns::TLS, "starttls") => {
                self.write(out, |out| out.push_str("<failure xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"));
                self.framing.close(out);
                self.sent = ClientOutputState::Close;
                Ok(Some(ClientStage::Ended))
            }
            (ns::STREAM, "error") => Ok(Some(self.peer_closed())),
            // Clients must not send other elements of this namespace.
            (ns::STREAM, _) => Err(StreamCondition::InvalidXml.into()),
            _ => Err(StreamCondition::UnsupportedStanzaType.into()),
        }
    }

    /// The client has ended its stream, by `</stream:stream>` or an error.
    pub(crate) fn peer_closed(&mut self) -> ClientStage {
        if self.sent == ClientOutputState::Close {
            return ClientStage::Ended;
        }
        self.action = Some(ClientStreamAction::Closed);
        ClientStage::PeerClosed
    }
}

/// Stream compression (XEP-0138).
const COMPRESS: &str = "http://jabber.org/protocol/compress";

impl std::fmt::Debug for ClientStreamContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("sent", &self.sent).finish_non_exhaustive()
    }
}

/// Appends the text that `write` produces to `out`.
pub(crate) fn append(out: &mut Vec<u8>, write: impl FnOnce(&mut String)) {
    let mut text = String::new();
    write(&mut text);
    out.extend_from_slice(text.as_bytes());
}
