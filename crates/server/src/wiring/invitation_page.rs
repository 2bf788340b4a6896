//! The server's side of the web page of an invitation: it finds the invitation, and creates the guest's account.

use std::sync::Arc;

use stentor_admin::qr;
use stentor_config::{Config, WebConfig};
use stentor_engine::EntityKey;
use stentor_entity_core::account_model::invitations::invitation_uri;
use stentor_entity_core::account_model::profile::ProfileSummary;
use stentor_http::{
    AccountLinkError, AccountLinkFuture, InvitationBackend, InvitationDetails, SignupRequest,
};
use stentor_net::{AccountFormError, AccountInputError, SessionServices};
use stentor_runtime::PasswordOrigin;
use stentor_xmpp::{BareJid, StanzaCondition};

struct InvitationPages {
    services: Arc<SessionServices>,
    web: WebConfig,
}

/// The invitations of all hosts, for their pages.
pub(super) fn invitation_pages(
    services: &Arc<SessionServices>,
    config: &Config,
) -> Box<dyn InvitationBackend> {
    Box::new(InvitationPages { services: Arc::clone(services), web: config.web.clone() })
}

impl InvitationPages {
    /// The inviter's name with the address. The address stays, because anybody can choose any name.
    async fn describe_inviter(&self, address: &str) -> String {
        let Ok(account) = BareJid::parse(address) else { return address.to_owned() };
        let results = self.services.runtime.read(EntityKey::User(account), ProfileSummary::queries()).await;
        match ProfileSummary::read(results).and_then(|profile| profile.full_name.or(profile.nickname)) {
            Some(name) => format!("{name} ({address})"),
            None => address.to_owned(),
        }
    }
}

impl InvitationBackend for InvitationPages {
    fn find<'a>(&'a self, host: &'a str, token: &'a str) -> AccountLinkFuture<'a, InvitationDetails> {
        Box::pin(async move {
            let shown =
                self.services.invitation(host, token).await.map_err(|error| to_guest_error(error.into()))?;
            let name = shown.name.as_deref();
            let inviter = shown.contact.as_deref();
            Ok(InvitationDetails {
                uri: invitation_uri(host, token, name, inviter, true),
                inviter: match inviter {
                    Some(address) => Some(self.describe_inviter(address).await),
                    None => None,
                },
                name: name.map(str::to_owned),
                password_length_min: self.services.runtime.password_length_min(PasswordOrigin::Page),
                qr_code: qr::svg(&format!("{}/invite/{host}/{token}", self.web.url(host))),
            })
        })
    }

    fn accept(&self, signup_request: SignupRequest) -> AccountLinkFuture<'_, String> {
        Box::pin(async move {
            let SignupRequest { address, host, token, username, password } = signup_request;
            let account = self.services.register_invited(address, (&host, &token), &username, password).await;
            account.map(|account| account.to_string()).map_err(to_guest_error)
        })
    }
}

/// Converts an error into a message for the guest of an invitation, or of a link to reset a password.
pub(super) fn to_guest_error(error: AccountFormError) -> AccountLinkError {
    let error = match error {
        AccountFormError::Input(error) => return to_input_message(error),
        AccountFormError::Refused(error) => error,
    };
    // A script can refuse with any condition. One that has failed gives `internal-server-error`.
    if let Some(text) = error.text
        && error.condition != StanzaCondition::InternalServerError
    {
        return AccountLinkError::Rejected(text);
    }
    let id = match error.condition {
        StanzaCondition::ItemNotFound => return AccountLinkError::Invalid,
        StanzaCondition::ResourceConstraint => return AccountLinkError::Busy,
        StanzaCondition::Conflict => "refused-taken",
        StanzaCondition::NotAcceptable => "refused-other",
        StanzaCondition::ServiceUnavailable => "refused-closed",
        _ => return AccountLinkError::Internal,
    };
    AccountLinkError::BadInput { id, value: String::new() }
}

fn to_input_message(error: AccountInputError) -> AccountLinkError {
    let (id, value) = match error {
        AccountInputError::Incomplete => ("refused-empty", String::new()),
        AccountInputError::InvalidName => ("refused-name", String::new()),
        AccountInputError::UnreachableName(other) => ("refused-unreachable", other),
        AccountInputError::InvalidPassword => ("refused-password", String::new()),
        AccountInputError::ShortPassword(length) => ("refused-short", length.to_string()),
    };
    AccountLinkError::BadInput { id, value }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use stentor_xmpp::StanzaError;

    #[test]
    fn refusal_of_a_script_is_shown_with_any_condition() {
        let convert = |condition| to_guest_error(StanzaError::new(condition).with_text("Pay first.").into());
        for condition in [
            StanzaCondition::PolicyViolation,
            StanzaCondition::Forbidden,
            StanzaCondition::ItemNotFound,
            StanzaCondition::ResourceConstraint,
            StanzaCondition::Conflict,
        ] {
            let error = convert(condition);
            assert_matches!(&error, AccountLinkError::Rejected(text) if text == "Pay first.");
        }
        assert_matches!(convert(StanzaCondition::InternalServerError), AccountLinkError::Internal);
    }
}
