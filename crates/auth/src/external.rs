//! EXTERNAL by the client's certificate (RFC 4422 appendix A, XEP-0178 1.2).

use stentor_xmpp::BareJid;

use crate::exchange::{ExchangeState, SaslStep};
use crate::{CredentialLookup, LoginRefusal, SaslFailure};

/// The state before the client's message.
pub(crate) struct ExternalStart {
    /// The certificate's users at this host.
    pub(crate) identities: Vec<BareJid>,
}

impl ExternalStart {
    /// Handles the message, which is the authorization identity or empty.
    pub(crate) fn on_message(self, message: &[u8]) -> Result<(ExchangeState, SaslStep), LoginRefusal> {
        let identity = match (message, self.identities.as_slice()) {
            ([], [only]) => only.clone(),
            // XEP-0178 2: if the certificate has several addresses, the client must name one.
            ([], _) => return Err(SaslFailure::InvalidAuthzid.into()),
            (authzid, identities) => std::str::from_utf8(authzid)
                .ok()
                .and_then(|authzid| BareJid::parse(authzid).ok())
                .filter(|authzid| identities.contains(authzid))
                .ok_or(SaslFailure::InvalidAuthzid)?,
        };
        Ok((ExchangeState::ExternalLookup(identity.clone()), SaslStep::NeedCredentials { identity }))
    }
}

/// Checks whether the account exists. The certificate has already proved the address.
pub(crate) fn on_credentials(
    identity: BareJid,
    lookup: CredentialLookup,
) -> Result<(ExchangeState, SaslStep), LoginRefusal> {
    match lookup {
        CredentialLookup::Account(_) => Ok((ExchangeState::Done, SaslStep::Success { identity, data: None })),
        CredentialLookup::Disabled(_) => Err(SaslFailure::AccountDisabled.into()),
        CredentialLookup::NotFound(_) => Err(LoginRefusal::UnknownAccount),
    }
}
