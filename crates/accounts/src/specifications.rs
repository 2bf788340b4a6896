//! The implemented specifications, for the manual's table. `user/features.rs` lists those that a user takes
//! part in.

use crate::user::{FEATURES, ProtocolFeature};
use stentor_xmpp::ns;

/// Specifications that are implemented in other crates, or in several places.
const ELSEWHERE: &[ProtocolFeature] = &[
    ProtocolFeature::named("RFC 1928", "SOCKS Protocol Version 5", ""),
    ProtocolFeature::named("RFC 2696", "LDAP Control Extension for Simple Paged Results Manipulation", ""),
    ProtocolFeature::named("RFC 2782", "A DNS RR for specifying the location of services (DNS SRV)", ""),
    ProtocolFeature::named("RFC 4013", "SASLprep", ""),
    ProtocolFeature::named("RFC 4422", "Simple Authentication and Security Layer (SASL)", ""),
    ProtocolFeature::named("RFC 4505", "Anonymous SASL Mechanism", ""),
    ProtocolFeature::named("RFC 4511", "LDAP: The Protocol (as a client)", ""),
    ProtocolFeature::named("RFC 4616", "The PLAIN SASL Mechanism", ""),
    ProtocolFeature::named("RFC 4985", "X.509 Subject Alternative Name for Expression of Service Name", ""),
    ProtocolFeature::named("RFC 5122", "IRIs and URIs for XMPP", ""),
    ProtocolFeature::named("RFC 5802", "SCRAM SASL and GSS-API Mechanisms", ""),
    ProtocolFeature::named("RFC 5929", "Channel Bindings for TLS (tls-server-end-point)", ""),
    ProtocolFeature::named("RFC 6120", "XMPP: Core", ""),
    ProtocolFeature::named("RFC 6238", "TOTP: Time-Based One-Time Password Algorithm", ""),
    ProtocolFeature::named("RFC 6415", "Web Host Metadata", ""),
    ProtocolFeature::named("RFC 6455", "The WebSocket Protocol", ""),
    ProtocolFeature::named("RFC 7395", "An XMPP Subprotocol for WebSocket", ""),
    ProtocolFeature::named("RFC 7517", "JSON Web Key (JWK)", ""),
    ProtocolFeature::named("RFC 7519", "JSON Web Token (JWT)", ""),
    ProtocolFeature::named("RFC 7590", "Use of TLS in XMPP", ""),
    ProtocolFeature::named("RFC 7622", "XMPP: Address Format", ""),
    ProtocolFeature::named("RFC 7628", "SASL Mechanisms for OAuth (OAUTHBEARER)", ""),
    ProtocolFeature::named("RFC 7677", "SCRAM-SHA-256 and SCRAM-SHA-256-PLUS SASL Mechanisms", ""),
    ProtocolFeature::named("RFC 8030", "Generic Event Delivery Using HTTP Push (Web Push)", ""),
    ProtocolFeature::named("RFC 8188", "Encrypted Content-Encoding for HTTP", ""),
    ProtocolFeature::named("RFC 8264", "PRECIS Framework", ""),
    ProtocolFeature::named("RFC 8265", "PRECIS for Usernames and Passwords", ""),
    ProtocolFeature::named("RFC 8266", "PRECIS for Nicknames", ""),
    ProtocolFeature::named("RFC 8291", "Message Encryption for Web Push", ""),
    ProtocolFeature::named("RFC 8292", "VAPID for Web Push", ""),
    ProtocolFeature::named("RFC 8305", "Happy Eyeballs Version 2", ""),
    ProtocolFeature::named("RFC 8555", "Automatic Certificate Management Environment (ACME)", ""),
    ProtocolFeature::named("RFC 9266", "Channel Bindings for TLS 1.3", ""),
    ProtocolFeature::named("RFC 9525", "Service Identity in TLS", ""),
    ProtocolFeature::named("XEP-0004", "Data Forms", "2.13.2"),
    ProtocolFeature {
        server_features: &[ns::RESULT_SETS],
        account_features: &[ns::RESULT_SETS],
        ..ProtocolFeature::named("XEP-0059", "Result Set Management", "1.0")
    },
    ProtocolFeature {
        server_features: &[ns::CAPS],
        ..ProtocolFeature::named("XEP-0115", "Entity Capabilities", "1.6.0")
    },
    ProtocolFeature::named("XEP-0048", "Bookmarks", "1.2"),
    ProtocolFeature::named("XEP-0060", "Publish-Subscribe", "1.30.0"),
    ProtocolFeature::named("XEP-0068", "Field Standardization for Data Forms", "1.3.0"),
    ProtocolFeature::named("XEP-0082", "XMPP Date and Time Profiles", "1.1.1"),
    ProtocolFeature::named("XEP-0084", "User Avatar", "1.1.4"),
    ProtocolFeature::named("XEP-0114", "Jabber Component Protocol", "1.6"),
    ProtocolFeature::named("XEP-0124", "Bidirectional-streams Over Synchronous HTTP (BOSH)", "1.11.2"),
    ProtocolFeature::named("XEP-0128", "Service Discovery Extensions", "1.0.1"),
    ProtocolFeature::named("XEP-0147", "XMPP URI Scheme Query Components", "1.2"),
    ProtocolFeature::named("XEP-0153", "vCard-Based Avatars", "1.1.1"),
    ProtocolFeature::named("XEP-0156", "Discovering Alternative XMPP Connection Methods", "1.4.0"),
    ProtocolFeature::named("XEP-0157", "Contact Addresses for XMPP Services", "1.1.1"),
    ProtocolFeature {
        server_features: &[ns::OFFLINE],
        ..ProtocolFeature::named("XEP-0160", "Best Practices for Handling Offline Messages", "1.0.1")
    },
    ProtocolFeature::named("XEP-0172", "User Nickname", "1.1"),
    ProtocolFeature::named("XEP-0178", "Best Practices for Use of SASL EXTERNAL with Certificates", "1.2"),
    ProtocolFeature::named("XEP-0185", "Dialback Key Generation and Validation", "1.0"),
    ProtocolFeature::named("XEP-0198", "Stream Management", "1.6.3"),
    ProtocolFeature::named("XEP-0203", "Delayed Delivery", "2.0"),
    ProtocolFeature::named("XEP-0220", "Server Dialback", "1.1.1"),
    ProtocolFeature::named("XEP-0223", "Persistent Storage of Private Data via PubSub", "1.1.1"),
    ProtocolFeature::named("XEP-0249", "Direct MUC Invitations", "1.2"),
    ProtocolFeature::named("XEP-0288", "Bidirectional Server-to-Server Connections", "1.0.1"),
    ProtocolFeature::named("XEP-0297", "Stanza Forwarding", "1.0"),
    ProtocolFeature::named("XEP-0206", "XMPP Over BOSH", "1.4"),
    ProtocolFeature::named("XEP-0317", "Hats", "0.3.1"),
    ProtocolFeature::named("XEP-0334", "Message Processing Hints", "1.0.0"),
    ProtocolFeature::named("XEP-0352", "Client State Indication", "1.0.0"),
    ProtocolFeature::named("XEP-0368", "SRV records for XMPP over TLS", "1.1.0"),
    ProtocolFeature::named("XEP-0411", "Bookmarks Conversion", "1.1.0"),
    ProtocolFeature::named("XEP-0421", "Occupant identifiers for semi-anonymous MUCs", "1.0.1"),
    ProtocolFeature::named("XEP-0431", "Full Text Search in MAM", "0.2.0"),
    ProtocolFeature::named("XEP-0433", "Extended Channel Search", "0.1.0"),
    ProtocolFeature::named("XEP-0486", "MUC Avatars", "0.1.0"),
    ProtocolFeature::named("XEP-0424", "Message Retraction", "0.4.2"),
    ProtocolFeature::named("XEP-0425", "Moderated Message Retraction", "0.3.0"),
    ProtocolFeature::named("XEP-0386", "Bind 2", "1.1.0"),
    ProtocolFeature::named("XEP-0388", "Extensible SASL Profile", "1.0.4"),
    ProtocolFeature::named("XEP-0440", "SASL Channel-Binding Type Capability", "1.0.0"),
    ProtocolFeature::named("XEP-0445", "Pre-Authenticated In-Band Registration", "0.2.0"),
    ProtocolFeature::named("XEP-0452", "MUC Mention Notifications", "0.2.2"),
    ProtocolFeature::named("XEP-0474", "SASL SCRAM Downgrade Protection", "0.5.0"),
    ProtocolFeature::named("XEP-0478", "Stream Limits Advertisement", "0.2.0"),
    ProtocolFeature::named("XEP-0492", "Chat notification settings", "0.2.0"),
];

/// All implemented specifications. Their order has no meaning.
pub fn all() -> impl Iterator<Item = &'static ProtocolFeature> {
    FEATURES.iter().copied().chain(crate::user::listeners_features()).chain(ELSEWHERE)
}
