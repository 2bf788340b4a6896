//! The few STUN (RFC 8489) and TURN (RFC 8656) requests that `stentor check calls` sends.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;

use rustls::{ClientConnection, StreamOwned};
use rustls_pki_types::ServerName;
use turn_types::attribute::{Data, Lifetime, RequestedTransport, XorPeerAddress, XorRelayedAddress};
use turn_types::message::{ALLOCATE, CREATE_PERMISSION, DATA, REFRESH, SEND};
use turn_types::stun::attribute::{ErrorCode, Nonce, Realm, Username, XorMappedAddress};
use turn_types::stun::message::{
    BINDING, IntegrityAlgorithm, LongTermKeyCredentials, Message, MessageClass, MessageHeader,
    MessageWriteVec, Method, StunWriteError,
};
use turn_types::stun::prelude::{AttributeWrite, MessageWrite as _, MessageWriteExt as _};

use crate::limits::{STUN_ATTEMPTS, STUN_RETRY_TIMEOUT};

/// Why a request to a STUN or TURN server failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum TurnError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the request cannot be encoded: {0}")]
    Encode(#[from] StunWriteError),
    #[error("the response is not valid STUN")]
    InvalidResponse,
    #[error("the server responded with error {code} ({reason})")]
    Refused { code: u16, reason: String },
}

/// The payload that one relay sends to another.
const PROBE: &[u8] = b"stentor check calls";

/// A relay that a TURN server allocated. It is released when this is dropped.
pub(super) struct RelayAllocation {
    pub(super) address: SocketAddr,
    client: TurnClient,
}

trait ByteStream: Read + Write {}
impl<T: Read + Write> ByteStream for T {}

enum TurnTransport {
    Udp(UdpSocket),
    Stream(Box<dyn ByteStream>),
}

/// The long-term credentials of a request, with the nonce of the server's challenge (RFC 8489 9.2).
struct TurnAuthorization {
    credentials: LongTermKeyCredentials,
    nonce: Nonce,
}

/// A blocking connection to one address of a STUN or TURN server.
pub(super) struct TurnClient {
    transport: TurnTransport,
    /// `None` until the server has asked for credentials.
    authorization: Option<TurnAuthorization>,
}

impl TurnClient {
    pub(super) fn udp(address: SocketAddr) -> io::Result<Self> {
        let socket = match address {
            SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?,
            SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))?,
        };
        socket.connect(address)?;
        socket.set_read_timeout(Some(STUN_RETRY_TIMEOUT))?;
        Ok(Self { transport: TurnTransport::Udp(socket), authorization: None })
    }

    pub(super) fn tcp(address: SocketAddr) -> io::Result<Self> {
        Ok(Self { transport: TurnTransport::Stream(Box::new(connect(address)?)), authorization: None })
    }

    /// Connects with TLS, and verifies the certificate for `host` against the system's CAs.
    pub(super) fn tls(address: SocketAddr, host: &str) -> io::Result<Self> {
        let config = stentor_outbound::tls_client(None).map_err(io::Error::other)?;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let connection = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;
        let stream = StreamOwned::new(connection, connect(address)?);
        Ok(Self { transport: TurnTransport::Stream(Box::new(stream)), authorization: None })
    }

    /// Sends a binding request. Returns this client's address as the server sees it.
    pub(super) fn bind(&mut self) -> Result<SocketAddr, TurnError> {
        let bytes = self.request(new_request(BINDING, None)?)?;
        let response = success(&bytes)?;
        let mapped = response.attribute::<XorMappedAddress>().map_err(|_| TurnError::InvalidResponse)?;
        Ok(mapped.addr(response.transaction_id()))
    }

    /// Allocates a relay. `credentials` are a username and a password.
    pub(super) fn allocate(
        mut self,
        credentials: Option<&(String, String)>,
    ) -> Result<RelayAllocation, TurnError> {
        let udp = RequestedTransport::new(RequestedTransport::UDP);
        let mut bytes = self.request(new_request(ALLOCATE, Some(&udp))?)?;
        self.authorization = credentials.and_then(|credentials| respond_to_challenge(&bytes, credentials));
        if self.authorization.is_some() {
            bytes = self.request(new_request(ALLOCATE, Some(&udp))?)?;
        }
        let response = success(&bytes)?;
        let relayed = response.attribute::<XorRelayedAddress>().map_err(|_| TurnError::InvalidResponse)?;
        Ok(RelayAllocation { address: relayed.addr(response.transaction_id()), client: self })
    }

    /// Signs a request and sends it. Returns the bytes of its response.
    fn request(&mut self, mut request: MessageWriteVec) -> Result<Vec<u8>, TurnError> {
        if let Some(TurnAuthorization { credentials, nonce }) = &self.authorization {
            request.add_attribute(&Username::new(credentials.username())?)?;
            request.add_attribute(&Realm::new(credentials.realm())?)?;
            request.add_attribute(nonce)?;
            request.add_message_integrity(&credentials.clone().into(), IntegrityAlgorithm::Sha1)?;
        }
        let transaction = request.transaction_id();
        let request = request.finish();
        for _ in 0..self.transport.attempts() {
            self.transport.send(&request)?;
            // Another id belongs to a retransmission of an earlier request, or to relayed data.
            if let Some(response) =
                self.transport.receive(|response| response.transaction_id() == transaction)?
            {
                return Ok(response);
            }
        }
        Err(io::Error::from(ErrorKind::TimedOut).into())
    }
}

impl RelayAllocation {
    /// False if the server did not ask for credentials.
    pub(super) fn is_authenticated(&self) -> bool {
        self.client.authorization.is_some()
    }

    /// Sends a packet through this relay to another one, as in a call in which both sides need a relay. Returns false
    /// if it does not arrive.
    pub(super) fn send_probe(&mut self, receiver: &mut Self) -> Result<bool, TurnError> {
        self.permit(receiver.address)?;
        receiver.permit(self.address)?;
        let mut indication = Message::builder_indication(SEND, MessageWriteVec::new());
        indication.add_attribute(&XorPeerAddress::new(receiver.address, indication.transaction_id()))?;
        indication.add_attribute(&Data::new(PROBE))?;
        let indication = indication.finish();
        let is_probe = |message: &Message<'_>| {
            message.has_method(DATA) && message.attribute::<Data<'_>>().is_ok_and(|data| data.data() == PROBE)
        };
        for _ in 0..receiver.client.transport.attempts() {
            self.client.transport.send(&indication)?;
            if receiver.client.transport.receive(is_probe)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Lets this relay exchange packets with a peer.
    fn permit(&mut self, peer: SocketAddr) -> Result<(), TurnError> {
        let mut request = new_request(CREATE_PERMISSION, None)?;
        request.add_attribute(&XorPeerAddress::new(peer, request.transaction_id()))?;
        success(&self.client.request(request)?).map(drop)
    }
}

impl Drop for RelayAllocation {
    fn drop(&mut self) {
        // If this request is lost, the allocation expires by itself.
        let _ =
            new_request(REFRESH, Some(&Lifetime::new(0))).and_then(|release| self.client.request(release));
    }
}

impl TurnTransport {
    /// How often a message is sent. A stream retransmits by itself, and waits as long as all attempts together.
    fn attempts(&self) -> u32 {
        match self {
            Self::Udp(_) => STUN_ATTEMPTS,
            Self::Stream(_) => 1,
        }
    }

    fn send(&mut self, message: &[u8]) -> io::Result<()> {
        match self {
            Self::Udp(socket) => socket.send(message).map(drop),
            Self::Stream(stream) => stream.write_all(message).and_then(|()| stream.flush()),
        }
    }

    /// Returns the first message that is wanted. `None` if it does not arrive before the socket's timeout.
    fn receive(&mut self, is_wanted: impl Fn(&Message<'_>) -> bool) -> Result<Option<Vec<u8>>, TurnError> {
        // Each retransmission may have caused one message that is no longer wanted.
        for _ in 0..STUN_ATTEMPTS {
            let received = match self {
                Self::Udp(socket) => read_datagram(socket),
                Self::Stream(stream) => read_from_stream(stream),
            };
            let bytes = match received {
                Err(TurnError::Io(error)) if error.kind() == ErrorKind::WouldBlock => break,
                received => received?,
            };
            if is_wanted(&Message::from_bytes(&bytes).map_err(|_| TurnError::InvalidResponse)?) {
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }
}

/// Begins a request.
fn new_request(method: Method, attribute: Option<&dyn AttributeWrite>) -> Result<MessageWriteVec, TurnError> {
    let mut request = Message::builder_request(method, MessageWriteVec::new());
    if let Some(attribute) = attribute {
        request.add_attribute(attribute)?;
    }
    Ok(request)
}

fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let timeout = STUN_RETRY_TIMEOUT * STUN_ATTEMPTS;
    let stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    Ok(stream)
}

fn read_datagram(socket: &UdpSocket) -> Result<Vec<u8>, TurnError> {
    let mut message = vec![0; usize::from(u16::MAX)];
    let length = socket.recv(&mut message)?;
    message.truncate(length);
    Ok(message)
}

fn read_from_stream(stream: &mut impl ByteStream) -> Result<Vec<u8>, TurnError> {
    let mut message = vec![0; MessageHeader::LENGTH];
    stream.read_exact(&mut message)?;
    let header = MessageHeader::from_bytes(&message).map_err(|_| TurnError::InvalidResponse)?;
    stream.take(header.data_length().into()).read_to_end(&mut message)?;
    Ok(message)
}

/// Returns the authorization for the next request, if this response has a realm and a nonce.
fn respond_to_challenge(bytes: &[u8], (username, password): &(String, String)) -> Option<TurnAuthorization> {
    let response = Message::from_bytes(bytes).ok()?;
    let realm = response.attribute::<Realm>().ok()?.realm().to_owned();
    let nonce = response.attribute::<Nonce>().ok()?;
    let credentials = LongTermKeyCredentials::new(username.clone(), password.clone(), realm);
    Some(TurnAuthorization { credentials, nonce })
}

/// Parses a response, and turns an error response into [`TurnError::Refused`].
fn success(bytes: &[u8]) -> Result<Message<'_>, TurnError> {
    let response = Message::from_bytes(bytes).map_err(|_| TurnError::InvalidResponse)?;
    if response.has_class(MessageClass::Success) {
        return Ok(response);
    }
    let error = response.attribute::<ErrorCode>().map_err(|_| TurnError::InvalidResponse)?;
    // coturn pads the reason with zeros.
    let reason = error.reason().trim_end_matches('\0').to_owned();
    Err(TurnError::Refused { code: error.code(), reason })
}
