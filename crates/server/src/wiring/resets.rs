//! The server's side of the web page that resets a password.

use std::sync::Arc;

use stentor_http::{Asking, GuestError, ResetLink, Resets};
use stentor_net::Services;
use stentor_runtime::Chooser;
use stentor_xmpp::{BareJid, Condition, StanzaError};

pub(super) struct ResetPages(pub(super) Arc<Services>);

impl Resets for ResetPages {
    fn check<'a>(&'a self, link: &'a ResetLink) -> Asking<'a, usize> {
        Box::pin(async move {
            self.0.check_reset(&account(link)?, &link.token).await.map_err(|it| explain(it.into()))?;
            Ok(self.0.administration.password_length_min(Chooser::Page))
        })
    }

    fn reset<'a>(&'a self, link: &'a ResetLink, password: String) -> Asking<'a, ()> {
        Box::pin(async move {
            self.0.reset_password(link.address, &account(link)?, &link.token, password).await.map_err(explain)
        })
    }
}

fn account(link: &ResetLink) -> Result<BareJid, GuestError> {
    BareJid::parse(&link.account).map_err(|_| GuestError::Invalid)
}

fn explain(error: StanzaError) -> GuestError {
    match error.condition {
        Condition::ItemNotFound => GuestError::Invalid,
        Condition::ResourceConstraint => GuestError::Busy,
        Condition::NotAcceptable => GuestError::Refused(error.text.unwrap_or_else(|| {
            "The password is too long, or has a character that no password may have.".into()
        })),
        _ => GuestError::Fault,
    }
}
