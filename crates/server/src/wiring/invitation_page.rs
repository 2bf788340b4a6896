//! The server's side of the web page of an invitation: it finds the invitation, and creates the guest's account.

use std::sync::Arc;

use stentor_admin::qr;
use stentor_config::{Config, WebConfig};
use stentor_entities::invitation_uri;
use stentor_http::{Asking, Guest, GuestError, Invitations, Invited};
use stentor_net::Services;
use stentor_runtime::Chooser;
use stentor_xmpp::{Condition, StanzaError};

struct Pages {
    services: Arc<Services>,
    web: WebConfig,
}

/// The invitations of all hosts, for their pages.
pub(super) fn invitation_pages(services: &Arc<Services>, config: &Config) -> Box<dyn Invitations> {
    Box::new(Pages { services: Arc::clone(services), web: config.web.clone() })
}

impl Invitations for Pages {
    fn find<'a>(&'a self, host: &'a str, token: &'a str) -> Asking<'a, Invited> {
        Box::pin(async move {
            let shown = self.services.invitation(host, token).await.map_err(|error| explain(error.into()))?;
            let (name, by) = (shown.name.as_deref(), shown.contact.as_deref());
            Ok(Invited {
                uri: invitation_uri(host, token, name, by, true),
                by: by.map(str::to_owned),
                name: name.map(str::to_owned),
                password_length_min: self.services.administration.password_length_min(Chooser::Page),
                code: qr::svg(&format!("{}/invite/{host}/{token}", self.web.url(host))),
            })
        })
    }

    fn accept(&self, guest: Guest) -> Asking<'_, String> {
        Box::pin(async move {
            let Guest { address, host, token, username, password } = guest;
            let account = self.services.register_invited(address, (&host, &token), &username, password).await;
            account.map(|account| account.to_string()).map_err(explain)
        })
    }
}

/// Puts the error that a client would get into words for a guest.
fn explain(error: StanzaError) -> GuestError {
    let text = match error.condition {
        Condition::ItemNotFound => return GuestError::Invalid,
        Condition::ResourceConstraint => return GuestError::Busy,
        Condition::Conflict => {
            "This username is taken, or looks too much like another. Choose a different one."
        }
        Condition::NotAcceptable => "This invitation is for another username.",
        Condition::ServiceUnavailable => "This server creates no accounts at present.",
        _ => return GuestError::Fault,
    };
    GuestError::Refused(error.text.unwrap_or_else(|| text.to_owned()))
}
