//! The mechanisms that a server offers on a stream (RFC 6120 6.3.3), and their stream features.

use stentor_xmpp::BareJid;

use crate::channel_binding::{ChannelBindingType, ChannelBindings};
use crate::credential::Iterations;
use crate::failure::NS_SASL;
use crate::{ClientIdentities, HashAlgorithm, Mechanism, MechanismFamily, SaslFailure};

/// The namespace of the channel-binding feature (XEP-0440).
pub const NS_CHANNEL_BINDING: &str = "urn:xmpp:sasl-cb:0";

/// The administrator's settings for authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaslSettings {
    /// The offered groups of mechanisms, each once, the preferred first (RFC 6120 6.3.3). The default is EXTERNAL,
    /// then SCRAM with each hash function, and no PLAIN. EXTERNAL is offered only if the client's certificate names
    /// an account here (XEP-0178 2). RFC 6120 13.8 requires servers to implement SCRAM with SHA-1.
    pub families: Vec<MechanismFamily>,
    /// True to offer the `-PLUS` variants. Turn it off only if TLS ends before this server.
    pub channel_binding: bool,
    /// True to send XEP-0474's attribute in SCRAM's first challenge. Turn it off for clients that cannot handle it.
    pub downgrade_protection: bool,
    /// The number of iterations that is announced for accounts that do not exist. It must equal the number in real
    /// credentials.
    pub iterations: Iterations,
    /// True if a provider checks PLAIN. The other mechanisms do not consult it, so they must not be offered then.
    pub has_provider: bool,
    /// The URL of the document that describes the issuer of tokens. A refusal of OAUTHBEARER names it.
    pub openid_configuration: Option<String>,
}

impl Default for SaslSettings {
    fn default() -> Self {
        Self {
            families: vec![
                MechanismFamily::External,
                MechanismFamily::Scram(HashAlgorithm::Sha512),
                MechanismFamily::Scram(HashAlgorithm::Sha256),
                MechanismFamily::Scram(HashAlgorithm::Sha1),
            ],
            channel_binding: true,
            downgrade_protection: true,
            iterations: Iterations::default(),
            has_provider: false,
            openid_configuration: None,
        }
    }
}

impl SaslSettings {
    /// The mechanisms by preference. All SCRAM mechanisms with channel binding come before those without, because
    /// they are never weaker.
    fn mechanisms(&self) -> Vec<Mechanism> {
        let scram = |hash, is_plus| Mechanism::Scram { hash, is_plus };
        let with_binding = self.families.iter().filter_map(|family| match family {
            MechanismFamily::Scram(hash) if self.channel_binding => Some(scram(*hash, true)),
            _ => None,
        });
        let mut with_binding: Vec<_> = with_binding.collect();
        let mut mechanisms = Vec::new();
        for family in &self.families {
            match family {
                MechanismFamily::External => mechanisms.push(Mechanism::External),
                MechanismFamily::Plain => mechanisms.push(Mechanism::Plain),
                MechanismFamily::OAuthBearer => mechanisms.push(Mechanism::OAuthBearer),
                MechanismFamily::Anonymous => mechanisms.push(Mechanism::Anonymous),
                MechanismFamily::Scram(hash) => {
                    mechanisms.append(&mut with_binding);
                    mechanisms.push(scram(*hash, false));
                }
            }
        }
        mechanisms
    }
}

/// The security of a stream.
#[derive(Clone, Debug)]
pub enum StreamSecurity {
    /// No TLS. No mechanism is offered.
    Clear,
    /// TLS.
    Tls {
        /// The available channel bindings.
        bindings: ChannelBindings,
        /// The users in the client's verified certificate, if it sent one.
        client: Option<ClientIdentities>,
    },
}

/// The mechanisms offered on one stream. They depend on the stream and the settings, and never on the account that
/// the client names. They stay the same until the stream is restarted.
#[derive(Clone, Debug)]
pub struct MechanismOffer {
    pub(crate) domain: String,
    pub(crate) is_tls: bool,
    pub(crate) bindings: ChannelBindings,
    pub(crate) identities: Vec<BareJid>,
    pub(crate) iterations: Iterations,
    pub(crate) downgrade_protection: bool,
    pub(crate) has_provider: bool,
    pub(crate) openid_configuration: Option<String>,
    mechanisms: Vec<Mechanism>,
}

impl MechanismOffer {
    /// The offer to a client of `domain`, which must be a prepared domainpart.
    pub fn new(settings: &SaslSettings, domain: &str, security: StreamSecurity) -> Self {
        let (is_tls, bindings, client) = match security {
            StreamSecurity::Clear => (false, ChannelBindings::default(), None),
            StreamSecurity::Tls { bindings, client } => (true, bindings, client),
        };
        let bindings = if settings.channel_binding { bindings } else { ChannelBindings::default() };
        let identities = client.map(|identities| identities.for_domain(domain)).unwrap_or_default();
        let is_offered = |mechanism: &Mechanism| match mechanism {
            _ if !is_tls => false,
            Mechanism::External => !identities.is_empty(),
            Mechanism::Scram { is_plus: true, .. } => bindings.types().next().is_some(),
            Mechanism::Scram { is_plus: false, .. } | Mechanism::Plain | Mechanism::Anonymous => true,
            Mechanism::OAuthBearer => settings.has_provider,
            Mechanism::HashedToken(_) => false,
        };
        let mut mechanisms = settings.mechanisms();
        mechanisms.retain(is_offered);
        Self {
            domain: domain.to_owned(),
            is_tls,
            mechanisms,
            bindings,
            identities,
            iterations: settings.iterations,
            downgrade_protection: settings.downgrade_protection,
            has_provider: settings.has_provider,
            openid_configuration: settings.openid_configuration.clone(),
        }
    }

    /// The mechanisms, in the order of the stream features.
    pub fn mechanisms(&self) -> &[Mechanism] {
        &self.mechanisms
    }

    /// The types of channel binding to announce (XEP-0440). Empty if no mechanism uses them.
    pub fn channel_bindings(&self) -> Vec<ChannelBindingType> {
        if self.offers_plus() { self.bindings.types().collect() } else { Vec::new() }
    }

    /// True if a mechanism with channel binding is offered.
    pub(crate) fn offers_plus(&self) -> bool {
        self.mechanisms.iter().any(|mechanism| matches!(mechanism, Mechanism::Scram { is_plus: true, .. }))
    }

    /// The mechanism with this name, if it is offered.
    ///
    /// # Errors
    /// `encryption-required` before TLS, otherwise `invalid-mechanism`.
    pub(crate) fn mechanism(&self, name: &str) -> Result<Mechanism, SaslFailure> {
        match Mechanism::from_name(name) {
            Some(mechanism) if self.mechanisms.contains(&mechanism) => Ok(mechanism),
            Some(_) if !self.is_tls => Err(SaslFailure::EncryptionRequired),
            _ => Err(SaslFailure::InvalidMechanism),
        }
    }

    /// Appends the stream features: XEP-0440's `<sasl-channel-binding/>`, then `<mechanisms/>` (RFC 6120 6.4.1).
    /// Appends nothing if no mechanism is offered.
    pub fn write_features(&self, out: &mut String) {
        if self.mechanisms.is_empty() {
            return;
        }
        let mut write_list = |open: [&str; 3], names: &[&str], item: [&str; 2], close: &str| {
            for part in open.iter() {
                out.push_str(part);
            }
            for name in names {
                for part in [item[0], name, item[1]].iter() {
                    out.push_str(part);
                }
            }
            out.push_str(close);
        };
        let bindings: Vec<_> = self.channel_bindings().into_iter().map(ChannelBindingType::name).collect();
        if !bindings.is_empty() {
            let open = ["<sasl-channel-binding xmlns='", NS_CHANNEL_BINDING, "'>"];
            write_list(open, &bindings, ["<channel-binding type='", "'/>"], "</sasl-channel-binding>");
        }
        let names: Vec<_> = self.mechanisms.iter().map(|mechanism| mechanism.name()).collect();
        let open = ["<mechanisms xmlns='", NS_SASL, "'>"];
        write_list(open, &names, ["<mechanism>", "</mechanism>"], "</mechanisms>");
    }
}
