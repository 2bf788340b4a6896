//! Logs in with a single request: XEP-0388 with a resource (XEP-0386) and a token (XEP-0484). The same kind of
//! request resumes a stream.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::element::{self, escape};
use crate::link::{ClientError, ClientLink};
use crate::resume::SuspendedClientStream;
use crate::scram::{ScramClient, ScramHash};
use crate::target::{LoadTarget, expect, nonce, payload};

/// The SASL mechanism for which the client requests tokens.
const MECHANISM: &str = "HT-SHA-256-NONE";

/// A token, and the client that it belongs to.
#[derive(Clone, Debug)]
pub(crate) struct FastCredentials {
    secret: String,
    agent: String,
}

impl FastCredentials {
    /// Stores the new token from `<success/>`, if there is one.
    fn renew(&mut self, success: &str) {
        if let Some(token) = element::descendant_attribute(success, "token", "token") {
            self.secret = element::unescape(token).into_owned();
        }
    }

    /// The only message of the mechanism: the user's name, and a proof.
    fn response(&self, user: &str) -> String {
        let proof = ScramHash::Sha256.hmac(self.secret.as_bytes(), b"Initiator");
        BASE64.encode([user.as_bytes(), b"\0", &proof].concat())
    }
}

/// An `<authenticate/>` element. `more` is added after the response.
fn authenticate(mechanism: &str, response: &str, agent: &str, more: &str) -> String {
    format!(
        "<authenticate xmlns='urn:xmpp:sasl:2' mechanism='{mechanism}'><initial-response>{response}</initial-response>\
         <user-agent id='{agent}'><software>stentor-load</software></user-agent>{more}</authenticate>"
    )
}

impl LoadTarget {
    /// Logs in with a stream that can be resumed, and requests a token. `None` if the server does not offer tokens.
    pub(crate) async fn log_in_for_token(
        &self,
        account: u32,
    ) -> Result<Option<(ClientLink, FastCredentials)>, ClientError> {
        let mut text = String::new();
        let mut link = self.connect_tls(self.home_server(account), &mut text).await?;
        link.raw_output().extend_from_slice(self.stream_header().as_bytes());
        expect(&mut link, "stream features", "stream:features", &mut text).await?;
        let has_tokens = element::descendant(&text, "fast").is_some_and(|fast| fast.contains(MECHANISM));
        if !has_tokens || !text.contains("SCRAM-SHA-256") {
            link.close().await;
            return Ok(None);
        }
        let agent = format!("d4565fa7-4d72-4749-b3d3-{account:012x}");
        let scram_client = ScramClient::new(ScramHash::Sha256, &self.localpart(account), nonce()?);
        let more = format!(
            "<request-token xmlns='urn:xmpp:fast:0' mechanism='{MECHANISM}'/><bind xmlns='urn:xmpp:bind:0'>\
             <tag>load</tag><enable xmlns='urn:xmpp:sm:3' resume='true'/></bind>"
        );
        let request =
            authenticate("SCRAM-SHA-256", &BASE64.encode(scram_client.client_first()), &agent, &more);
        link.raw_output().extend_from_slice(request.as_bytes());
        expect(&mut link, "SASL2", "challenge", &mut text).await?;
        let client_final =
            scram_client.client_final(&payload(&text, "challenge")?, &self.password(account), &self.keys)?;
        let response =
            format!("<response xmlns='urn:xmpp:sasl:2'>{}</response>", BASE64.encode(&client_final.message));
        link.raw_output().extend_from_slice(response.as_bytes());
        expect(&mut link, "SASL2", "success", &mut text).await?;
        client_final.verify(&payload(&text, "additional-data")?)?;
        let mut credentials = FastCredentials { secret: String::new(), agent };
        credentials.renew(&text);
        let enabled = if credentials.secret.is_empty() {
            None
        } else {
            element::descendant_attribute(&text, "enabled", "id")
        };
        let Some(id) = enabled else {
            return Err(ClientError::Rejected { stage: "SASL2 with a token", response: text });
        };
        link.enable_stream_management(self.stream_management.unwrap_or(1));
        link.enable_resumption(id.to_owned());
        Ok(Some((link, credentials)))
    }

    /// Resumes a stream with a single request, which is sent directly after the TLS handshake.
    pub(crate) async fn resume_by_token(
        &self,
        account: u32,
        credentials: &mut FastCredentials,
        mut stream: SuspendedClientStream,
    ) -> Result<ClientLink, ClientError> {
        let mut text = String::new();
        let mut link = self.connect_tls(self.home_server(account), &mut text).await?;
        let more = format!("<fast xmlns='urn:xmpp:fast:0'/>{}", stream.request());
        let response = credentials.response(&self.localpart(account));
        let request =
            self.stream_header() + &authenticate(MECHANISM, &response, &escape(&credentials.agent), &more);
        link.raw_output().extend_from_slice(request.as_bytes());
        link.read_element(&mut text).await?;
        if element::name(&text) == "stream:features" {
            link.read_element(&mut text).await?;
        }
        let resumed = element::descendant_attribute(&text, "resumed", "h");
        let Some(h) = resumed.and_then(|h| h.parse().ok()) else {
            return Err(ClientError::Rejected { stage: "resumption by a token", response: text });
        };
        stream.record_handled(h);
        credentials.renew(&text);
        link.resume(stream, self.stream_management.unwrap_or(1));
        Ok(link)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_proved_and_renewed() {
        let mut credentials = FastCredentials { secret: "secret-token".to_owned(), agent: String::new() };
        credentials.renew("<success><token xmlns='urn:xmpp:fast:0' token='another'/></success>");
        assert_eq!(credentials.secret, "another");
        credentials.renew("<success/>");
        let response = BASE64.decode(credentials.response("juliet")).unwrap();
        assert_eq!((&response[..7], response.len()), (&b"juliet\0"[..], 7 + 32));
    }
}
