//! The server's side of the web page that resets a password.

use std::sync::Arc;

use stentor_http::{Asking, GuestError, ResetLink, Resets};
use stentor_net::Services;
use stentor_xmpp::{BareJid, Condition};

pub(super) struct ResetPages(pub(super) Arc<Services>);

impl Resets for ResetPages {
    fn check<'a>(&'a self, link: &'a ResetLink) -> Asking<'a, ()> {
        Box::pin(async move { self.0.check_reset(&account(link)?, &link.token).await.map_err(explain) })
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

fn explain(condition: Condition) -> GuestError {
    match condition {
        Condition::ItemNotFound => GuestError::Invalid,
        Condition::ResourceConstraint => GuestError::Busy,
        Condition::NotAcceptable => GuestError::Refused(
            "The password is empty, too long, or has a character that no password may have.".into(),
        ),
        _ => GuestError::Fault,
    }
}
