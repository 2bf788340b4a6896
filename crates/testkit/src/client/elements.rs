//! The client as a reader of elements. It does not use stream management, so the server counts a stanza as delivered
//! once it is written.

use super::{SASL, TIMEOUT, TestClient, TestTlsConfig, header};
use crate::element::{self, TestElement};
use crate::server::DOMAIN;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

impl TestClient {
    /// Like [`TestClient::log_in_at`], at the domain that every server under test has.
    ///
    /// # Errors
    /// The reason why the login failed.
    pub fn log_in(
        address: SocketAddr,
        ca: &Path,
        localpart: &str,
        password: &str,
        resource: &str,
    ) -> Result<Self, String> {
        Self::log_in_at(DOMAIN, address, ca, (localpart, password), resource)
    }

    /// Logs in, with TLS from the first byte (XEP-0368), and binds the resource.
    ///
    /// # Errors
    /// The reason why the login failed.
    pub fn log_in_at(
        domain: &str,
        address: SocketAddr,
        ca: &Path,
        (localpart, password): (&str, &str),
        resource: &str,
    ) -> Result<Self, String> {
        let socket = TcpStream::connect(address).map_err(|e| e.to_string())?;
        let settings = socket.set_read_timeout(Some(TIMEOUT)).and_then(|()| socket.set_nodelay(true));
        settings.map_err(|e| e.to_string())?;
        let pem = std::fs::read(ca).map_err(|e| e.to_string())?;
        let ca = Some(CertificateDer::from_pem_slice(&pem).map_err(|e| e.to_string())?);
        let mut client = Self::from_socket(socket, domain);
        let setup = TestTlsConfig { alpn: vec![b"xmpp-client".to_vec()], ca, ..TestTlsConfig::new(domain) };
        client.tls_handshake(&setup).map_err(|e| e.to_string())?;
        client.read_features()?;
        let initial = STANDARD.encode(format!("\0{localpart}\0{password}"));
        client.try_send(&format!("<auth xmlns='{SASL}' mechanism='PLAIN'>{initial}</auth>"))?;
        client.expect("success")?;
        client.read_features()?;
        client.try_send(&format!(
            "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>{resource}</resource>\
             </bind></iq>"
        ))?;
        let bound = client.expect("iq")?;
        let jid = bound.child("bind").and_then(|bind| bind.child("jid")).map(|jid| &*jid.text);
        match jid == Some(&format!("{localpart}@{}/{resource}", client.domain)) {
            true => Ok(client),
            false => Err(format!("{bound:?} for {resource}")),
        }
    }

    /// Opens a stream and reads the stream features.
    fn read_features(&mut self) -> Result<(), String> {
        self.try_send(&header(&self.domain))?;
        self.input.clear();
        self.take(|text| {
            let text = match text.strip_prefix("<?xml") {
                Some(declared) => declared.split_once('>').map_or("", |(_, rest)| rest),
                None => text,
            };
            Ok(element::start(text.trim_start())?.map(|(_, rest, _)| ((), rest)))
        })?;
        self.expect("stream:features").map(drop)
    }

    fn expect(&mut self, name: &str) -> Result<TestElement, String> {
        let element = self.receive()?;
        if element.name == name { Ok(element) } else { Err(format!("{element:?} instead of <{name}/>")) }
    }

    /// Sends text. The connection may be lost.
    pub fn try_send(&mut self, text: &str) -> Result<(), String> {
        self.send_bytes(text.as_bytes()).map_err(|e| e.to_string())
    }

    /// Waits for the next stanza.
    ///
    /// # Errors
    /// The stream has ended, or no stanza arrived in time.
    pub fn receive(&mut self) -> Result<TestElement, String> {
        self.take(TestElement::parse)
    }

    /// The next stanza. `None` if none arrives within `timeout`.
    ///
    /// # Errors
    /// The stream has ended.
    pub fn receive_within(&mut self, timeout: Duration) -> Result<Option<TestElement>, String> {
        let wait = |client: &Self, time| client.socket().set_read_timeout(Some(time));
        wait(self, timeout).map_err(|e| e.to_string())?;
        let received = self.try_take(TestElement::parse);
        wait(self, TIMEOUT).map_err(|e| e.to_string())?;
        received
    }

    /// Ends the stream and waits until the server has ended it as well.
    pub fn leave(mut self) -> Result<(), String> {
        self.try_send("</stream:stream>")?;
        loop {
            match self.receive() {
                Ok(_) => {}
                Err(_) if self.input.starts_with(b"</stream:stream>") => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads until `take` finds a result. The text after that result is kept for the next call.
    fn take<T>(&mut self, take: impl Fn(&str) -> Result<Option<(T, &str)>, String>) -> Result<T, String> {
        self.try_take(take)?.ok_or_else(|| "nothing more came".to_owned())
    }

    /// Reads until `take` finds a result. Returns `None` if nothing arrives before the socket's timeout.
    fn try_take<T>(
        &mut self,
        take: impl Fn(&str) -> Result<Option<(T, &str)>, String>,
    ) -> Result<Option<T>, String> {
        loop {
            // The last character may be incomplete.
            let text = match std::str::from_utf8(&self.input) {
                Ok(text) => text,
                Err(error) => std::str::from_utf8(self.input.get(..error.valid_up_to()).unwrap_or_default())
                    .map_err(|e| e.to_string())?,
            };
            if let Some((found, rest)) = take(text)? {
                let taken = text.len() - rest.len();
                self.input.drain(..taken);
                return Ok(Some(found));
            }
            match self.read_more() {
                Ok(0) => return Err("the connection was closed".to_owned()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                    return Ok(None);
                }
                Err(error) => return Err(format!("the connection is lost: {error}")),
            }
        }
    }
}
