//! SCRAM-SHA-256 (RFC 7677) for a client that can also misbehave. `crates/auth/tests/it/oracle.rs` compares our
//! SCRAM with another implementation.

use parking_lot::Mutex;
use std::collections::BTreeMap;

use aws_lc_rs::pbkdf2;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha384};

use crate::client::TestClient;

/// The channel binding that the client uses.
#[derive(Clone, Debug)]
pub enum ClientChannelBinding {
    /// The client does not support channel binding: `n`.
    None,
    /// The client supports channel binding, but thinks that the server does not: `y`.
    Unused,
    /// The client uses this type of channel binding, with this data.
    To(&'static str, Vec<u8>),
}

impl ClientChannelBinding {
    fn header(&self) -> String {
        match self {
            Self::None => "n,,".to_owned(),
            Self::Unused => "y,,".to_owned(),
            Self::To(kind, _) => format!("p={kind},,"),
        }
    }

    fn input(&self) -> String {
        let mut input = self.header().into_bytes();
        if let Self::To(_, data) = self {
            input.extend_from_slice(data);
        }
        BASE64.encode(input)
    }

    /// RFC 9266.
    pub fn exporter(client: &mut TestClient) -> Self {
        let connection = &client.tls().conn;
        let data = connection.export_keying_material([0_u8; 32], b"EXPORTER-Channel-Binding", None);
        Self::To("tls-exporter", data.expect("TLS is up").to_vec())
    }

    /// RFC 5929 4, for certificates signed with SHA-384.
    pub fn end_point(client: &mut TestClient) -> Self {
        let chain = client.tls().conn.peer_certificates().expect("TLS is up");
        Self::To("tls-server-end-point", Sha384::digest(&chain[0]).to_vec())
    }
}

const NONCE: &str = "fyko+d2lbbFgONRv9qkxdawL";

/// Sends the client's first message. Returns the server's.
pub fn begin(
    client: &mut TestClient,
    mechanism: &str,
    local: &str,
    binding: &ClientChannelBinding,
) -> Result<String, String> {
    let first = format!("{}n={local},r={NONCE}", binding.header());
    client.send(&format!(
        "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='{mechanism}'>{}</auth>",
        BASE64.encode(first)
    ));
    let text = response(client)?;
    Ok(String::from_utf8(BASE64.decode(text).expect("base64")).expect("UTF-8"))
}

/// The client's final message. It is valid if `password` is right.
pub fn finish(challenge: &str, local: &str, password: &str, binding: &ClientChannelBinding) -> String {
    let field = |name: &str| {
        challenge.split(',').find_map(|f| f.strip_prefix(name)).expect("the server sends it").to_owned()
    };
    let nonce = field("r=");
    let salt = field("s=");
    let iterations = field("i=");
    let salt = BASE64.decode(salt).expect("base64");
    let salted = salted(password, &salt, iterations.parse().expect("a count"));
    let client_key = mac(&salted, b"Client Key");
    let without_proof = format!("c={},r={nonce}", binding.input());
    let message = format!("n={local},r={NONCE},{challenge},{without_proof}");
    let signature = mac(&Sha256::digest(client_key), message.as_bytes());
    let proof: Vec<u8> = client_key.iter().zip(signature).map(|(key, byte)| key ^ byte).collect();
    format!("{without_proof},p={}", BASE64.encode(proof))
}

/// Derives the salted password once, as clients do that log in repeatedly (RFC 5802 5.1).
pub fn salted(password: &str, salt: &[u8], iterations: u32) -> [u8; 32] {
    type SaltedPasswordKey = (String, Vec<u8>, u32);
    static KNOWN: Mutex<BTreeMap<SaltedPasswordKey, [u8; 32]>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock();
    // The crate `pbkdf2` is generic, and would be compiled here, without optimisation.
    let derive = || {
        let mut salted = [0; 32];
        let iterations = iterations.try_into().expect("the server asks for at least one iteration");
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, salt, password.as_bytes(), &mut salted);
        salted
    };
    *known.entry((password.to_owned(), salt.to_owned(), iterations)).or_insert_with(derive)
}

/// Sends a further message of the client. The error is the refusal.
pub fn respond(client: &mut TestClient, message: &str) -> Result<(), String> {
    client.send(&format!(
        "<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>{}</response>",
        BASE64.encode(message)
    ));
    response(client).map(drop)
}

/// Runs the whole exchange. The error is the content of the `<failure/>`.
pub fn run(
    client: &mut TestClient,
    mechanism: &str,
    local: &str,
    password: &str,
    binding: &ClientChannelBinding,
) -> Result<(), String> {
    let challenge = begin(client, mechanism, local, binding)?;
    let message = finish(&challenge, local, password, binding);
    respond(client, &message)
}

/// The text of the server's next SASL message. The error is a whole `<failure/>`, or a stream error.
pub fn response(client: &mut TestClient) -> Result<String, String> {
    let tag = client.read_until(">");
    if tag.contains("<failure") {
        return Err(tag + &client.read_until("</failure>"));
    }
    if tag.contains("<stream:error") {
        return Err(tag + &client.read_until("</stream:error>"));
    }
    assert!(tag.contains("<challenge") || tag.contains("<success"), "{tag}");
    let text = client.read_until("</");
    client.read_until(">");
    Ok(text.trim_end_matches("</").to_owned())
}

/// HMAC-SHA-256
pub fn mac(key: &[u8], message: &[u8]) -> [u8; 32] {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("any key will do");
    mac.update(message);
    mac.finalize().into_bytes().into()
}
