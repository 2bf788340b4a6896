//! XEP-0077 2.4, 3.1: registration of accounts by unauthenticated clients, if the host allows it. The user entity
//! handles the change of a password and the removal of an account.

use super::account_input::validate_account;
use super::invitations::InvitationClaim;
use super::{Session, SessionServices};
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use std::sync::Arc;
use std::time::Instant;
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_runtime::protocol::scripts::RegistrationCheck;
use stentor_runtime::{PasswordOrigin, ScriptHook};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, Stanza, StanzaCondition, StanzaError, ns};

impl Session {
    /// Returns the form, or creates an account.
    pub(super) fn register(&mut self, host: &str, request: Stanza, actor: &mut Context<Self>) {
        if request.has_child("preauth", ns::PARS) {
            self.check_invitation(host, request, actor);
            return;
        }
        if request.iq_type() == IqType::Get {
            self.send_registration_response(&request, Ok(Some(form())));
            return;
        }
        let requested = account(host, &request).and_then(|(account, password)| {
            self.services.check_password_length(&password, PasswordOrigin::App)?;
            Ok((account, password))
        });
        let (account, password) = match requested {
            Ok(requested) => requested,
            Err(error) => {
                self.send_registration_response(&request, Err(error));
                return;
            }
        };
        // An invited client can create an account, no matter how many others registered from its address.
        let is_invited = self.invitation.is_some();
        if !is_invited
            && !self.unauthenticated.as_ref().is_some_and(|guard| guard.try_register(Instant::now()))
        {
            // XEP-0077 3.1.1 requires no particular condition. This one has the type `wait`.
            let error = StanzaError::from(StanzaCondition::ResourceConstraint);
            let text = "There were too many registrations from this address. Try again in an hour.";
            self.send_registration_response(&request, Err(error.with_text(text)));
            return;
        }
        let settings = self.services.settings.load();
        if !is_invited && !settings.host(host).is_some_and(|host| host.registration) {
            self.send_registration_response(&request, Err(StanzaCondition::ServiceUnavailable.into()));
            return;
        }
        let creation = create_account(
            Arc::clone(&self.services),
            self.address,
            account,
            password,
            self.invitation.clone(),
        );
        let response = wrap_future::<_, Self>(creation).map(move |result, session, actor| {
            // After a fault of the server, the account may exist.
            let is_refused =
                result.as_ref().is_err_and(|error| error.condition != StanzaCondition::InternalServerError);
            if is_refused
                && !is_invited
                && let Some(guard) = &session.unauthenticated
            {
                guard.record_refused_registration(Instant::now());
            }
            if result.is_ok() {
                session.invitation = None;
            }
            session.send_registration_response(&request, result.map(|()| None));
            session.continue_stream(actor);
        });
        actor.spawn(response);
    }

    pub(super) fn send_registration_response(
        &mut self,
        request: &Stanza,
        response: Result<Option<Element>, StanzaError>,
    ) {
        let response = match response {
            Ok(payload) => Some(request.result_reply(payload.as_ref())),
            Err(error) => request.error_reply(error),
        };
        if let (Some(stream), Some(mut response)) = (&mut self.stream, response) {
            // The client has no address yet, so the response has no `to`.
            response.set_to(None);
            stream.send_registration_response(&response, &mut self.output);
        }
    }
}

fn form() -> Element {
    let query = ElementBuilder::new("query", ns::REGISTER)
        .open("instructions", ns::REGISTER)
        .text("Choose a username and a password.")
        .close();
    query.open("username", ns::REGISTER).close().open("password", ns::REGISTER).build()
}

/// The requested account and its password.
fn account(host: &str, request: &Stanza) -> Result<(BareJid, String), StanzaError> {
    let query = request.payload().ok_or(StanzaCondition::BadRequest)?;
    if query.child("remove", ns::REGISTER).is_some() {
        // XEP-0077 3.2: the client is not registered yet.
        return Err(StanzaCondition::UnexpectedRequest.into());
    }
    let text = |name| query.child(name, ns::REGISTER).map(|field| field.text()).unwrap_or_default();
    let password = text("password");
    Ok((validate_account(host, &text("username"), &password)?, password))
}

/// The prefix of an invitation's token that identifies it in the log. The rest cannot be guessed.
pub fn invitation_label(token: &str) -> Option<&str> {
    token.get(..6)
}

pub(super) async fn create_account(
    services: Arc<SessionServices>,
    address: std::net::IpAddr,
    account: BareJid,
    password: String,
    invitation: Option<Box<str>>,
) -> Result<(), StanzaError> {
    if services.providers.has_provider(account.domain()) {
        return Err(StanzaCondition::NotAllowed.into());
    }
    // Checked before the password is hashed, which is the most expensive step.
    let found = services.credentials.credential(&account).await;
    if found.is_ok_and(|found| found.into_account().is_some()) {
        return Err(StanzaCondition::Conflict.into());
    }
    let runtime = &services.runtime;
    if runtime.hosts().has_hook(ScriptHook::Register, account.domain()) {
        let request = RegistrationCheck {
            account: account.to_string(),
            address: address.to_string(),
            is_invited: invitation.is_some(),
        };
        services.check_with_scripts(account.to_domain(), request).await?;
    }
    let refuses_lookalikes =
        services.settings.load().host(account.domain()).is_some_and(|host| host.refuse_lookalikes);
    // Kept until the account exists, so that the second of two similar names at the same time is refused. This does
    // not work for two members at the same time.
    let _permit = if refuses_lookalikes { services.lock_lookalikes(&account).await } else { None };
    if refuses_lookalikes {
        match runtime.has_lookalike(&account).await {
            Ok(true) => return Err(StanzaCondition::Conflict.into()),
            Ok(false) => {}
            Err(fault) => {
                tracing::error!(
                    %fault,
                    "could not read the names of accounts; check the disk or the database"
                );
                return Err(StanzaCondition::InternalServerError.into());
            }
        }
    }
    let keys = runtime.derive_keys(password).await.ok_or(StanzaCondition::NotAcceptable)?;
    let label = invitation.as_deref().and_then(invitation_label).map(str::to_owned);
    let claim = InvitationClaim::begin(runtime, &account, invitation).await?;
    let reply = runtime.request(EntityKey::User(account.clone()), EntityCommand::CreateAccount(keys)).await;
    claim.end(runtime, &account, reply == Some(CommandReply::Done)).await;
    match reply {
        Some(CommandReply::Done) => {
            tracing::info!(%account, %address, invitation = label, "registered an account");
            runtime.increment(stentor_runtime::RuntimeCounter::Registered);
            Ok(())
        }
        Some(CommandReply::Exists) => Err(StanzaCondition::Conflict.into()),
        _ => Err(StanzaCondition::InternalServerError.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_other_servers_change_are_refused() {
        let check = |name: &str| {
            let fields = format!("<username>{name}</username><password>secret</password>");
            let request =
                format!("<iq type='set' id='1'><query xmlns='{}'>{fields}</query></iq>", ns::REGISTER);
            account("a.example", &Stanza::parse(&request).unwrap()).map(drop).map_err(|error| error.text)
        };
        assert_eq!(check("zoë"), Ok(()));
        assert!(check("café☕").is_err());
        assert!(check("straße").unwrap_err().is_some_and(|text| text.contains("choose strasse")));
    }
}
