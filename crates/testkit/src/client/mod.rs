//! A client that can send anything, valid or not. It reads the server's responses as text, and panics if they do not
//! arrive. `elements.rs` reads them as elements, and returns errors, for tests in which connections are lost.

mod elements;
mod tls;

use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use memchr::memmem;
use rustls::{ClientConnection, StreamOwned};
use socket2::{Domain, Socket, Type};

pub use tls::TestTlsConfig;

use crate::scram::{self, ClientChannelBinding};

/// The time after which waiting fails. It only stops tests that would hang.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// The namespace of SASL.
pub const SASL: &str = "urn:ietf:params:xml:ns:xmpp-sasl";

/// After this time without progress, a socket counts as empty or full.
const IDLE_TIMEOUT: Duration = Duration::from_millis(200);

/// A socket with TLS.
pub type ClientTlsStream = StreamOwned<ClientConnection, TcpStream>;

#[derive(Debug)]
enum ClientSocket {
    Plain(TcpStream),
    Tls(Box<ClientTlsStream>),
    Closed,
}

/// A connection, with the text that was read from it.
#[derive(Debug)]
pub struct TestClient {
    transport: ClientSocket,
    input: Vec<u8>,
    /// The domain to which it opens streams.
    pub domain: String,
}

/// Connects from this address.
pub fn connect(to: SocketAddr, from: IpAddr) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.bind(&SocketAddr::new(from, 0).into()).expect("an address of ours");
    socket.connect(&to.into()).expect("the server listens");
    let socket = TcpStream::from(socket);
    socket.set_nodelay(true).expect("a socket");
    socket.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    socket.set_write_timeout(Some(TIMEOUT)).expect("a socket");
    socket
}

/// The header with which a client opens a stream.
pub fn header(domain: &str) -> String {
    format!(
        "<?xml version='1.0'?><stream:stream to='{domain}' version='1.0' xmlns='jabber:client' \
         xmlns:stream='http://etherx.jabber.org/streams'>"
    )
}

impl TestClient {
    /// A client on a socket without TLS. It has sent nothing.
    pub fn from_socket(socket: TcpStream, domain: &str) -> Self {
        Self { transport: ClientSocket::Plain(socket), input: Vec::new(), domain: domain.to_owned() }
    }

    /// Performs the TLS handshake.
    pub fn tls_handshake(&mut self, setup: &TestTlsConfig) -> io::Result<()> {
        self.tls_handshake_with(setup.connection())
    }

    pub(crate) fn tls_handshake_with(&mut self, mut connection: ClientConnection) -> io::Result<()> {
        let ClientSocket::Plain(mut socket) = std::mem::replace(&mut self.transport, ClientSocket::Closed)
        else {
            panic!("it has TLS already")
        };
        while connection.is_handshaking() {
            connection.complete_io(&mut socket)?;
        }
        self.transport = ClientSocket::Tls(Box::new(StreamOwned::new(connection, socket)));
        Ok(())
    }

    /// Logs in by SCRAM, and opens the stream again.
    pub fn authenticate(
        &mut self,
        mechanism: &str,
        local: &str,
        password: &str,
        binding: &ClientChannelBinding,
    ) -> Result<(), String> {
        scram::run(self, mechanism, local, password, binding)?;
        self.open_stream();
        self.read_until("</stream:features>");
        Ok(())
    }

    /// Logs in with PLAIN, and restarts the stream.
    pub(crate) fn authenticate_plain(&mut self, local: &str, password: &str) -> Result<(), String> {
        let message = base64::Engine::encode(
            &base64::engine::general_purpose::STANDARD,
            format!("\0{local}\0{password}"),
        );
        self.send(&format!(
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{message}</auth>"
        ));
        scram::response(self)?;
        self.open_stream();
        self.read_until("</stream:features>");
        Ok(())
    }

    /// Binds a resource. Returns the response.
    pub fn bind(&mut self, resource: &str) -> String {
        self.send(&format!(
            "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'>\
             <resource>{resource}</resource></bind></iq>"
        ));
        self.read_until("</iq>")
    }

    /// Enables stream management. Returns the id of the stream.
    pub fn enable_sm(&mut self) -> String {
        self.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>");
        let enabled = self.read_until("<enabled") + &self.read_until(">");
        attribute(&enabled, "id").unwrap_or_else(|| panic!("no id: {enabled}"))
    }

    /// Sends a ping, whose response follows all earlier stanzas. Returns everything that arrived before it.
    pub fn sync(&mut self) -> String {
        self.send("<iq type='get' id='settle-7'><ping xmlns='urn:xmpp:ping'/></iq>");
        let before = self.read_until("settle-7");
        self.read_until(">");
        before
    }

    /// Sends a headline to itself, and waits for it. Headlines are not stored.
    pub fn echo_headline(&mut self, full: &str) {
        self.send(&format!("<message to='{full}' type='headline'><body>well</body></message>"));
        self.read_until("<body>well</body>");
    }

    /// Opens a stream.
    pub fn open_stream(&mut self) {
        let header = header(&self.domain);
        self.send(&header);
    }

    /// Sends text that the server must read.
    pub fn send(&mut self, text: &str) {
        self.send_bytes(text.as_bytes()).unwrap_or_else(|error| {
            panic!("{error} while sending {:?}; unread: {:?}", text.get(..200.min(text.len())), self.unread())
        });
    }

    /// Sends bytes. The server may close the connection instead of reading them.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.transport {
            ClientSocket::Plain(socket) => socket.write_all(bytes),
            ClientSocket::Tls(stream) => stream.write_all(bytes).and_then(|()| stream.flush()),
            ClientSocket::Closed => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// Reads up to the end of `text`, and returns everything read.
    pub fn read_until(&mut self, text: &str) -> String {
        let begun = Instant::now();
        loop {
            if let Some(at) = memmem::find(&self.input, text.as_bytes()) {
                let rest = self.input.split_off(at + text.len());
                let found = self.unread();
                self.input = rest;
                return found;
            }
            assert!(begun.elapsed() < TIMEOUT, "no {text:?} in time, but {:?}", self.unread());
            match self.read_more() {
                Ok(0) => panic!("the server closed before {text:?}, after {:?}", self.unread()),
                Ok(_) => {}
                Err(error) => panic!("{error} before {text:?}, after {:?}", self.unread()),
            }
        }
    }

    /// Reads until the connection ends, and returns everything read.
    pub fn read_to_end(&mut self) -> String {
        while self.read_more().is_ok_and(|count| count > 0) {}
        String::from_utf8_lossy(&std::mem::take(&mut self.input)).into_owned()
    }

    fn unread(&self) -> String {
        String::from_utf8_lossy(&self.input).into_owned()
    }

    /// Reads everything that is available inside TLS, until nothing more arrives for a moment. It works even while
    /// data waits to be sent. An ordinary read would send that first.
    pub fn read_available(&mut self) -> String {
        self.set_timeout(IDLE_TIMEOUT);
        let mut input = std::mem::take(&mut self.input);
        let tls = self.tls();
        loop {
            let state = tls.conn.process_new_packets().expect("TLS");
            let mut plain = vec![0; state.plaintext_bytes_to_read()];
            tls.conn.reader().read_exact(&mut plain).expect("it is there");
            input.append(&mut plain);
            if !matches!(tls.conn.read_tls(&mut tls.sock), Ok(1..)) {
                break;
            }
        }
        self.set_timeout(TIMEOUT);
        String::from_utf8(input).expect("whole characters")
    }

    /// Sends as many of these bytes inside TLS as the server accepts, until it accepts none for a moment. Returns
    /// their number. TLS may keep some of them back. A call without bytes sends only those.
    pub fn send_some(&mut self, bytes: &[u8]) -> usize {
        self.set_timeout(IDLE_TIMEOUT);
        let mut sent = 0;
        // Bytes that TLS has accepted are sent now or later, so none may be passed to it twice.
        while let Some(rest) = bytes.get(sent..).filter(|rest| !rest.is_empty())
            && let Ok(taken) = self.tls().write(rest)
        {
            sent += taken;
        }
        if bytes.is_empty() {
            let _ = self.tls().flush();
        }
        self.set_timeout(TIMEOUT);
        sent
    }

    /// Sets how long the socket waits until it can be read or written.
    fn set_timeout(&self, time: Duration) {
        self.socket().set_read_timeout(Some(time)).expect("a socket");
        self.socket().set_write_timeout(Some(time)).expect("a socket");
    }

    /// True if the server sends stream features before it closes.
    pub fn gets_features(&mut self) -> bool {
        while memmem::find(&self.input, b"</stream:features>").is_none() {
            if !self.read_more().is_ok_and(|count| count > 0) {
                return false;
            }
        }
        true
    }

    /// Reads once from the connection.
    fn read_more(&mut self) -> io::Result<usize> {
        let mut buffer = [0; 64 * 1024];
        let count = match &mut self.transport {
            ClientSocket::Plain(socket) => socket.read(&mut buffer),
            ClientSocket::Tls(stream) => stream.read(&mut buffer),
            ClientSocket::Closed => Ok(0),
        }?;
        self.input.extend_from_slice(&buffer[..count]);
        Ok(count)
    }

    /// The connection, which must have TLS.
    pub fn tls(&mut self) -> &mut ClientTlsStream {
        match &mut self.transport {
            ClientSocket::Tls(stream) => stream,
            ClientSocket::Plain(_) | ClientSocket::Closed => panic!("there is no TLS"),
        }
    }

    /// The socket, with or without TLS above it.
    pub fn socket(&self) -> &TcpStream {
        match &self.transport {
            ClientSocket::Tls(stream) => &stream.sock,
            ClientSocket::Plain(socket) => socket,
            ClientSocket::Closed => panic!("there is no socket"),
        }
    }

    /// Ends the connection by RST, like a client whose network has failed.
    pub fn reset(self) {
        let linger = Some(Duration::ZERO);
        socket2::SockRef::from(self.socket()).set_linger(linger).expect("a socket");
    }
}

/// Sends an IQ request, and returns its response without other stanzas. An empty `to` means the client's own account.
pub fn send_iq(client: &mut TestClient, to: &str, kind: &str, payload: &str) -> String {
    let to = if to.is_empty() { String::new() } else { format!(" to='{to}'") };
    client.send(&format!("<iq type='{kind}' id='asked'{to}>{payload}</iq>"));
    let all = client.read_until("id='asked'") + &client.read_until(">");
    let response = all.rsplit("<iq").next().unwrap().to_owned();
    // A response without a payload has no end tag.
    if response.ends_with("/>") { response } else { response + &client.read_until("</iq>") }
}

/// The value of an attribute of the last start tag in `text`.
pub fn attribute(text: &str, name: &str) -> Option<String> {
    let tag = text.get(text.rfind('<')?..)?;
    let (_, rest) = tag.split_once(&format!(" {name}="))?;
    let quote = rest.chars().next()?;
    rest.get(1..)?.split(quote).next().map(str::to_owned)
}
