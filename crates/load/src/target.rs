//! The servers under load, and the login of a client at one of them: TCP, STARTTLS or direct TLS, SASL, resource
//! binding.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustls_pki_types::ServerName;
use tokio::net::{TcpSocket, TcpStream};
use tokio_rustls::TlsConnector;

use crate::bosh;
use crate::element::{self, escape};
use crate::link::{ClientError, ClientLink};
use crate::scram::{ScramClient, ScramHash, ScramKeyCache};
use crate::transport::LinkTransport;
use crate::websocket::WebSocketClient;

/// The SASL mechanism to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum MechanismChoice {
    /// The best mechanism that the server offers.
    Auto,
    #[value(name = "scram-sha-256")]
    ScramSha256,
    #[value(name = "scram-sha-1")]
    ScramSha1,
    Plain,
}

impl MechanismChoice {
    fn name(self) -> &'static str {
        match self {
            Self::Auto => "one of SCRAM-SHA-256, SCRAM-SHA-1, PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha1 => "SCRAM-SHA-1",
            Self::Plain => "PLAIN",
        }
    }

    /// Chooses the mechanism from those that the server offers.
    fn choose(self, offered: &[String]) -> Result<Self, ClientError> {
        let order = [Self::ScramSha256, Self::ScramSha1, Self::Plain];
        let is_offered = |mechanism: &Self| offered.iter().any(|name| name == mechanism.name());
        order
            .into_iter()
            .find(|mechanism| (self == Self::Auto || self == *mechanism) && is_offered(mechanism))
            .ok_or_else(|| ClientError::NoMechanism { offered: offered.to_vec(), wanted: self.name() })
    }
}

/// The servers under load, and the settings for logins.
pub(crate) struct LoadTarget {
    pub(crate) domain: String,
    /// The members of a cluster, or a single server. Never empty.
    pub(crate) servers: Vec<SocketAddr>,
    pub(crate) is_direct_tls: bool,
    /// The path of the WebSocket. `None` for a TCP stream.
    pub(crate) websocket: Option<String>,
    /// The path for BOSH. `None` for a TCP stream.
    pub(crate) bosh: Option<String>,
    pub(crate) connector: TlsConnector,
    pub(crate) server_name: ServerName<'static>,
    /// The local addresses to connect from, in turn. If empty, the system chooses.
    pub(crate) sources: Vec<IpAddr>,
    pub(crate) next_source: AtomicUsize,
    pub(crate) mechanism: MechanismChoice,
    pub(crate) keys: ScramKeyCache,
    /// The number of stanzas after which the client asks for an acknowledgement. `None`: no stream management.
    pub(crate) stream_management: Option<u32>,
    /// `None` if streams are never resumed.
    pub(crate) resumption: Option<ResumptionPolicy>,
    pub(crate) login_timeout: Duration,
    /// The localpart and the password of the accounts. `{}` stands for the number of the account.
    pub(crate) user: String,
    pub(crate) password: String,
    /// The target at another domain, to which all accounts with odd numbers belong.
    pub(crate) remote: Option<Box<Self>>,
}

/// How long streams can be resumed after their connection was lost.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResumptionPolicy {
    pub(crate) seconds: u32,
    /// Accounts whose number is a multiple of this stay away after they lose their connection. 0: none does.
    pub(crate) stay_away: u32,
    /// The time for the streams of accounts that stay away. `seconds` is the time for all others.
    pub(crate) away_seconds: u32,
}

impl ResumptionPolicy {
    /// Returns whether this account stays away after it loses its connection.
    pub(crate) fn stays_away(self, account: u32) -> bool {
        account.checked_rem(self.stay_away) == Some(0)
    }

    fn seconds(self, account: u32) -> u32 {
        if self.stays_away(account) { self.away_seconds } else { self.seconds }
    }
}

impl LoadTarget {
    /// The localpart of the account with that number.
    pub(crate) fn localpart(&self, account: u32) -> String {
        self.user.replace("{}", &account.to_string())
    }

    /// The password of the account with that number.
    pub(crate) fn password(&self, account: u32) -> String {
        self.password.replace("{}", &account.to_string())
    }

    /// The bare JID of the account with that number.
    pub(crate) fn bare_jid(&self, account: u32) -> String {
        format!("{}@{}", self.localpart(account), self.for_account(account).domain)
    }

    /// The target to which this account belongs.
    fn for_account(&self, account: u32) -> &Self {
        match self.remote.as_deref() {
            Some(remote) if account % 2 == 1 => remote,
            _ => self,
        }
    }

    /// The index of the server at which the account logs in. Consecutive accounts use consecutive servers.
    pub(crate) fn home_server(&self, account: u32) -> usize {
        usize::try_from(account).unwrap_or(0) % self.servers.len().max(1)
    }

    /// Logs in at the account's server: connection, TLS, SASL, resource binding, and stream management if it is
    /// configured.
    pub(crate) async fn log_in(
        &self,
        account: u32,
        resource: Option<&str>,
    ) -> Result<ClientLink, ClientError> {
        let target = self.for_account(account);
        let login = async {
            let mut text = String::new();
            let mut link =
                target.connect_authenticated(target.home_server(account), account, &mut text).await?;
            target.bind(&mut link, account, resource, &mut text).await?;
            Ok(link)
        };
        let timeout = self.login_timeout;
        tokio::time::timeout(timeout, login).await.unwrap_or(Err(ClientError::Timeout(timeout.as_secs())))
    }

    /// Opens a stream at that server and authenticates the account. No resource is bound yet. Writes the stream
    /// features into `text`.
    pub(crate) async fn connect_authenticated(
        &self,
        server: usize,
        account: u32,
        text: &mut String,
    ) -> Result<ClientLink, ClientError> {
        let mut link = self.open(server, text).await?;
        let authenticated = self.authenticate(&mut link, account, text).await;
        authenticated.map_err(|error| login_error(error, || self.bare_jid(account)))?;
        link.restart();
        self.open_stream(&mut link, text).await?;
        Ok(link)
    }

    /// Connects to that server with TLS and opens a stream. Writes the stream features into `text`.
    async fn open(&self, server: usize, text: &mut String) -> Result<ClientLink, ClientError> {
        let mut link = self.connect_tls(server, text).await?;
        self.open_stream(&mut link, text).await?;
        Ok(link)
    }

    /// A TLS connection to this server, without a stream yet.
    pub(crate) async fn connect_tls(
        &self,
        server: usize,
        text: &mut String,
    ) -> Result<ClientLink, ClientError> {
        let stream = self.connect(server).await?;
        stream.set_nodelay(true)?;
        if let Some(path) = &self.websocket {
            let stream = self.connector.connect(self.server_name.clone(), stream).await?;
            let socket = WebSocketClient::open(stream, &self.domain, path).await?;
            return Ok(ClientLink::new(LinkTransport::WebSocket(Box::new(socket))));
        }
        if let Some(path) = &self.bosh {
            let second = self.connect(server).await?;
            second.set_nodelay(true)?;
            let secure = |stream| self.connector.connect(self.server_name.clone(), stream);
            let connections = tokio::try_join!(secure(stream), secure(second))?;
            return Ok(ClientLink::new(LinkTransport::Bosh(bosh::open(
                connections.into(),
                &self.domain,
                path,
            )?)));
        }
        if self.is_direct_tls {
            return Ok(ClientLink::new(self.handshake(stream).await?));
        }
        let mut link = ClientLink::new(LinkTransport::Plain(stream));
        self.open_stream(&mut link, text).await?;
        link.raw_output().extend_from_slice(b"<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
        expect(&mut link, "STARTTLS", "proceed", text).await?;
        let LinkTransport::Plain(stream) = link.take_io() else { return Err(ClientError::Closed) };
        link.put_io(self.handshake(stream).await?);
        Ok(link)
    }

    async fn connect(&self, server: usize) -> Result<TcpStream, ClientError> {
        let Some(&address) = self.servers.get(server) else { return Err(ClientError::Closed) };
        let turn = self.next_source.fetch_add(1, Ordering::Relaxed);
        let Some(source) = self.sources.get(turn % self.sources.len().max(1)) else {
            return Ok(TcpStream::connect(address).await?);
        };
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.bind(SocketAddr::new(*source, 0))?;
        Ok(socket.connect(address).await?)
    }

    async fn handshake(&self, stream: TcpStream) -> Result<LinkTransport, ClientError> {
        Ok(LinkTransport::Tls(Box::new(self.connector.connect(self.server_name.clone(), stream).await?)))
    }

    async fn open_stream(&self, link: &mut ClientLink, text: &mut String) -> Result<(), ClientError> {
        link.raw_output().extend_from_slice(self.stream_header().as_bytes());
        expect(link, "stream features", "stream:features", text).await
    }

    /// The opening of a stream (RFC 6120 4.7, RFC 7395 3.4).
    pub(crate) fn stream_header(&self) -> String {
        let domain = escape(&self.domain);
        match &self.websocket {
            Some(_) => {
                format!("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='{domain}' version='1.0'/>")
            }
            None => format!(
                "<?xml version='1.0'?><stream:stream to='{domain}' version='1.0' xmlns='jabber:client' \
                 xmlns:stream='http://etherx.jabber.org/streams'>"
            ),
        }
    }

    /// Authenticates with SASL (RFC 6120 6). `text` contains the stream features.
    async fn authenticate(
        &self,
        link: &mut ClientLink,
        account: u32,
        text: &mut String,
    ) -> Result<(), ClientError> {
        let offered: Vec<String> = element::texts(text, "mechanism").map(str::to_owned).collect();
        let user = self.localpart(account);
        let password = self.password(account);
        let hash = match self.mechanism.choose(&offered)? {
            MechanismChoice::ScramSha256 => ScramHash::Sha256,
            MechanismChoice::ScramSha1 => ScramHash::Sha1,
            MechanismChoice::Plain | MechanismChoice::Auto => {
                send_auth(link, "PLAIN", &format!("\0{user}\0{password}"));
                return expect(link, "SASL PLAIN", "success", text).await;
            }
        };
        let name = if hash == ScramHash::Sha1 { "SCRAM-SHA-1" } else { "SCRAM-SHA-256" };
        let scram_client = ScramClient::new(hash, &user, nonce()?);
        send_auth(link, name, &scram_client.client_first());
        expect(link, "SASL SCRAM", "challenge", text).await?;
        let client_final = scram_client.client_final(&payload(text, "challenge")?, &password, &self.keys)?;
        let response = BASE64.encode(&client_final.message);
        let response = format!("<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>{response}</response>");
        link.raw_output().extend_from_slice(response.as_bytes());
        expect(link, "SASL SCRAM", "success", text).await?;
        Ok(client_final.verify(&payload(text, "success")?)?)
    }

    /// Binds a resource (RFC 6120 7), then starts the session and stream management where needed. `text` contains the
    /// stream features.
    pub(crate) async fn bind(
        &self,
        link: &mut ClientLink,
        account: u32,
        resource: Option<&str>,
        text: &mut String,
    ) -> Result<(), ClientError> {
        // Some servers still require the session request of RFC 3921.
        let is_session_due =
            element::descendant(text, "session").is_some_and(|rest| !rest.contains("<optional"));
        let resource = resource.map(|resource| format!("<resource>{}</resource>", escape(resource)));
        let request = format!(
            "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'>{}</bind></iq>",
            resource.unwrap_or_default()
        );
        link.raw_output().extend_from_slice(request.as_bytes());
        expect_result(link, "resource binding", text).await?;
        link.jid = element::unescape(element::text(text, "jid").unwrap_or_default()).into_owned();
        if is_session_due {
            link.raw_output().extend_from_slice(
                b"<iq type='set' id='session'><session xmlns='urn:ietf:params:xml:ns:xmpp-session'/></iq>",
            );
            expect_result(link, "session", text).await?;
        }
        if let Some(ack_every) = self.stream_management {
            let max = self.resumption.map(|resumption| format!(" max='{}'", resumption.seconds(account)));
            let max = max.unwrap_or_default();
            let enable = format!("<enable xmlns='urn:xmpp:sm:3' resume='true'{max}/>");
            link.raw_output().extend_from_slice(enable.as_bytes());
            // XEP-0198 4: sent stanzas count from the request on, and received ones from the response on.
            link.enable_stream_management(ack_every);
            link.read_nonza(text).await?;
            if element::name(text) != "enabled" {
                return Err(ClientError::Rejected { stage: "stream management", response: text.clone() });
            }
            link.reset_received_count();
            let is_resumable = matches!(element::attribute(text, "resume"), Some("true" | "1"));
            if is_resumable
                && self.resumption.is_some()
                && let Some(id) = element::attribute(text, "id")
            {
                link.enable_resumption(id.to_owned());
            }
        }
        Ok(())
    }

    /// Creates the account by in-band registration (XEP-0077 3.1). Returns `false` if the account already existed.
    pub(crate) async fn register(&self, account: u32) -> Result<bool, ClientError> {
        let mut text = String::new();
        let mut link = self.open(self.home_server(account), &mut text).await?;
        let request = format!(
            "<iq type='set' id='register'><query xmlns='jabber:iq:register'><username>{}</username>\
             <password>{}</password></query></iq>",
            escape(&self.localpart(account)),
            escape(&self.password(account)),
        );
        link.raw_output().extend_from_slice(request.as_bytes());
        let result = expect_result(&mut link, "registration", &mut text).await;
        link.close().await;
        match result {
            Ok(()) => Ok(true),
            Err(ClientError::Rejected { response, .. }) if response.contains("<conflict") => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Adds the account's JID to the error if the server rejects the user name or password (RFC 6120 6.5.10).
fn login_error(error: ClientError, jid: impl Fn() -> String) -> ClientError {
    match error {
        ClientError::Rejected { response, .. } if response.contains("<not-authorized") => {
            ClientError::NotAuthorized { jid: jid() }
        }
        other => other,
    }
}

fn send_auth(link: &mut ClientLink, mechanism: &str, initial: &str) {
    let initial = BASE64.encode(initial);
    let auth =
        format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='{mechanism}'>{initial}</auth>");
    link.raw_output().extend_from_slice(auth.as_bytes());
}

/// Decodes the SASL payload of the element in `text`.
pub(crate) fn payload(text: &str, name: &str) -> Result<String, ClientError> {
    // `descendant` skips the first character. The added blank makes it find the element itself.
    let found = element::text(&format!(" {text}"), name).unwrap_or_default().to_owned();
    let bytes = BASE64.decode(found.trim()).map_err(|_| ClientError::Malformed)?;
    String::from_utf8(bytes).map_err(|_| ClientError::Malformed)
}

pub(crate) fn nonce() -> Result<String, ClientError> {
    let mut bytes = [0; 18];
    getrandom::fill(&mut bytes).map_err(std::io::Error::other)?;
    Ok(BASE64.encode(bytes))
}

/// Waits for the next element. Fails if it has another name than `name`.
pub(crate) async fn expect(
    link: &mut ClientLink,
    stage: &'static str,
    name: &str,
    text: &mut String,
) -> Result<(), ClientError> {
    link.read_element(text).await?;
    if element::name(text) == name {
        Ok(())
    } else {
        Err(ClientError::Rejected { stage, response: text.clone() })
    }
}

/// Waits for an iq of type result. Other stanzas are skipped.
pub(crate) async fn expect_result(
    link: &mut ClientLink,
    stage: &'static str,
    text: &mut String,
) -> Result<(), ClientError> {
    loop {
        link.read_element(text).await?;
        match (element::name(text), element::attribute(text, "type")) {
            ("iq", Some("result")) => return Ok(()),
            ("iq", Some("error")) => return Err(ClientError::Rejected { stage, response: text.clone() }),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_login_names_its_account() {
        let check = |condition: &str, expected: &str| {
            let response =
                format!("<failure xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><{condition}/></failure>");
            let error = ClientError::Rejected { stage: "SASL SCRAM", response };
            let output = login_error(error, || "load4@example.org".to_owned()).to_string();
            assert!(output.contains(expected), "{output}");
        };
        check("not-authorized", "the first failure was load4@example.org");
        check("temporary-auth-failure", "SASL SCRAM: refused: <failure");
    }
}
