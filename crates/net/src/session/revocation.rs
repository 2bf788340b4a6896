//! Logins that are revoked before their client has a resource.
//!
//! The user entity ends the sessions that it knows, and it does not know one that has only authenticated. So the session
//! remembers the [`AccessVersion`] with which it has authenticated, and reads it again when the entity has granted a
//! resource. The entity's response waits for its earlier writes, so that read shows every earlier revocation. A later
//! one finds the session in the entity.

use super::Session;
use super::pump::uptime;
use crate::limits::{LOGIN_RECHECK_AGE, LOGIN_RECHECK_TIMEOUT};
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use std::pin::Pin;
use std::time::Duration;
use stentor_auth::CredentialLookup;
use stentor_engine::{StreamEnd, ToSession};
use stentor_runtime::{AccessVersion, LoginRecords};
use stentor_stream::PostponeReason;
use stentor_xmpp::{BareJid, StreamCondition, StreamError};

/// The stored data against which a client authenticates.
pub(super) struct LoginBasis {
    pub(super) account: BareJid,
    pub(super) credential: CredentialLookup,
    /// The id of the installation, if the client logs in by its token.
    client: Option<String>,
    version: AccessVersion,
    /// When the version was last read, in [`uptime`].
    read_at: Duration,
}

/// Resolves to the error that ends the stream, if its login was revoked or cannot be checked.
type RevocationCheck = Pin<Box<dyn Future<Output = Result<(), StreamError>>>>;

impl Session {
    /// Remembers the records for the authentication in progress. `client` is the installation of a login by a token.
    pub(super) fn set_login_basis(
        &mut self,
        account: BareJid,
        client: Option<String>,
        records: &LoginRecords,
    ) {
        let Some(login) = &mut self.login else { return };
        login.basis = Some(LoginBasis {
            account,
            credential: records.credential.clone(),
            client,
            version: records.version.clone(),
            read_at: uptime(),
        });
    }

    /// Runs a step of the login that changes the account, such as taking a resource from another client. If the client
    /// has taken its time, checks first that the login was not revoked meanwhile.
    pub(super) fn unless_revoked(
        &mut self,
        actor: &mut Context<Self>,
        step: impl FnOnce(&mut Self, &mut Context<Self>) + 'static,
    ) {
        let basis = self.login.as_ref().and_then(|login| login.basis.as_ref());
        let is_old = basis.is_some_and(|basis| uptime().saturating_sub(basis.read_at) >= LOGIN_RECHECK_AGE);
        let check = if is_old { self.begin_revocation_check() } else { None };
        let Some(check) = check else { return step(self, actor) };
        actor.spawn(wrap_future::<_, Self>(check).map(move |verdict, session, actor| {
            match verdict {
                Ok(()) => step(session, actor),
                Err(error) => session.fail(error),
            }
            session.continue_stream(actor);
        }));
    }

    /// Handles the user's message that grants a resource or an earlier stream. Until the login is checked, the actor is
    /// suspended: the client's input is not read, and the user's later messages stay in the mailbox.
    pub(super) fn on_session_granted(&mut self, grant: ToSession, actor: &mut Context<Self>) {
        let Some(check) = self.begin_revocation_check() else { return self.on_user_message(grant) };
        actor.wait(wrap_future::<_, Self>(check).map(move |verdict, session, _| {
            match verdict {
                Ok(()) => session.on_user_message(grant),
                Err(error) => {
                    session.detach(StreamEnd::Dismissed);
                    session.fail(error);
                }
            }
            session.wake();
        }));
    }

    /// Reads the version of the login again. `None` for a guest, and for a client that has a resource.
    fn begin_revocation_check(&mut self) -> Option<RevocationCheck> {
        let basis = self.login.as_mut()?.basis.as_mut()?;
        basis.read_at = uptime();
        let records = self.services.runtime.login_records(&basis.account, basis.client.as_deref());
        let version = basis.version.clone();
        Some(Box::pin(async move {
            let Ok(Ok(records)) = tokio::time::timeout(LOGIN_RECHECK_TIMEOUT, records).await else {
                return Err(StreamError::from(PostponeReason::ServerError));
            };
            // The entity of a disabled or removed account refuses or ends the session itself, with a better error.
            let is_active = matches!(records.credential, CredentialLookup::Account(_));
            if is_active && records.version != version {
                // RFC 6120 4.9.3.16
                let text = "this login was revoked; log in again";
                return Err(StreamError::new(StreamCondition::Reset).with_text(text));
            }
            Ok(())
        }))
    }
}
