//! The server's side of the web page that resets a password.

use std::sync::Arc;

use stentor_http::{AccountLinkError, AccountLinkFuture, PasswordResetBackend, PasswordResetRequest};
use stentor_net::SessionServices;
use stentor_runtime::PasswordOrigin;
use stentor_xmpp::{BareJid, StanzaCondition, StanzaError};

pub(super) struct ResetPages(pub(super) Arc<SessionServices>);

impl PasswordResetBackend for ResetPages {
    fn check<'a>(&'a self, link: &'a PasswordResetRequest) -> AccountLinkFuture<'a, usize> {
        Box::pin(async move {
            self.0
                .check_reset(&account(link)?, &link.token)
                .await
                .map_err(|error| to_guest_error(error.into()))?;
            Ok(self.0.runtime.password_length_min(PasswordOrigin::Page))
        })
    }

    fn reset<'a>(&'a self, link: &'a PasswordResetRequest, password: String) -> AccountLinkFuture<'a, ()> {
        Box::pin(async move {
            self.0
                .reset_password(link.address, &account(link)?, &link.token, password)
                .await
                .map_err(to_guest_error)
        })
    }
}

fn account(link: &PasswordResetRequest) -> Result<BareJid, AccountLinkError> {
    BareJid::parse(&link.account).map_err(|_| AccountLinkError::Invalid)
}

fn to_guest_error(error: StanzaError) -> AccountLinkError {
    match error.condition {
        StanzaCondition::ItemNotFound => AccountLinkError::Invalid,
        StanzaCondition::ResourceConstraint => AccountLinkError::Busy,
        StanzaCondition::NotAcceptable => AccountLinkError::Rejected(error.text.unwrap_or_else(|| {
            "The password is too long, or contains a character that is not allowed. Choose a different \
             one."
                .into()
        })),
        _ => AccountLinkError::Internal,
    }
}
