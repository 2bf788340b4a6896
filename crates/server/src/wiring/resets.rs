//! The server's side of the web page that resets a password.

use std::sync::Arc;

use stentor_http::{AccountLinkError, AccountLinkFuture, PasswordResetBackend, PasswordResetRequest};
use stentor_net::SessionServices;
use stentor_runtime::PasswordOrigin;
use stentor_xmpp::BareJid;

use super::invitation_page::to_guest_error;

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
