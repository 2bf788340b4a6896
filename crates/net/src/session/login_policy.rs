//! Decides whether a login may proceed, for apps and for web pages. Also asks the operator's scripts about registrations.

use super::{ConnectionPhase, Session, SessionServices};
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use std::net::IpAddr;
use std::sync::Arc;
use stentor_engine::{AttachRequest, CommandReply, EntityCommand, EntityKey};
use stentor_runtime::ScriptHook;
use stentor_runtime::protocol::InternalElement;
use stentor_runtime::protocol::scripts::LoginCheck;
use stentor_stream::{ClientLogin, PostponeReason};
use stentor_xmpp::{
    BareJid, StanzaCondition, StanzaError, StanzaErrorType, StreamCondition, StreamError, is_guest,
};

/// A login whose password, token or certificate is valid.
#[derive(Clone, Debug)]
pub struct LoginAttempt {
    /// The account, or the address of a guest.
    pub account: BareJid,
    /// The network address from which the login comes.
    pub address: IpAddr,
    /// The SASL mechanism of an app, or the name of a web page.
    pub mechanism: &'static str,
}

impl SessionServices {
    /// Decides whether a login may proceed: the account must be active, and no script may refuse it.
    ///
    /// # Errors
    /// The reason for the refusal. Its type is `wait` if the store or a script has failed.
    pub async fn admit_login(&self, attempt: LoginAttempt) -> Result<(), StanzaError> {
        let LoginAttempt { account, address, mechanism } = attempt;
        // A guest has no account before it binds.
        let owner = if is_guest(&account) {
            account.to_domain()
        } else {
            let status = self.runtime.account_status(&account).await.ok_or_else(temporary_error)?;
            status.check_active().map_err(|_| StanzaCondition::NotAuthorized)?;
            account.clone()
        };
        if !self.has_login_hook(&account) {
            return Ok(());
        }
        let request = LoginCheck {
            account: account.to_string(),
            address: address.to_string(),
            mechanism: mechanism.to_owned(),
        };
        self.check_with_scripts(owner, request).await
    }

    fn has_login_hook(&self, account: &BareJid) -> bool {
        self.runtime.hosts().has_hook(ScriptHook::Login, account.domain())
    }

    /// Lets the scripts of an account or a host decide.
    pub(super) async fn check_with_scripts(
        &self,
        owner: BareJid,
        request: impl InternalElement,
    ) -> Result<(), StanzaError> {
        match self.runtime.request(EntityKey::User(owner), EntityCommand::Request(request.to_iq())).await {
            Some(CommandReply::Response(response)) => response.error().map_or(Ok(()), Err),
            Some(CommandReply::NotFound) => Err(StanzaCondition::NotAllowed.into()),
            _ => Err(temporary_error()),
        }
    }
}

fn temporary_error() -> StanzaError {
    StanzaError::new(StanzaCondition::InternalServerError).with_type(StanzaErrorType::Wait)
}

/// The error that ends a stream whose login is refused during SASL2. Apps would take a SASL failure for a wrong
/// password, and `<success/>` has no place for the reason.
fn to_stream_error(refusal: StanzaError) -> StreamError {
    if refusal.condition == StanzaCondition::InternalServerError {
        return PostponeReason::ServerError.into();
    }
    let text = refusal.text.unwrap_or_else(|| "This login is not allowed.".to_owned());
    StreamError::new(StreamCondition::PolicyViolation).with_text(text)
}

impl Session {
    /// Stores the client's installation and its token, unless the login is refused. A refused login must not count as
    /// the account's last one, earn a token, or evict another installation.
    ///
    /// Scripts are not called for a login that was revoked. They can take long, so that is checked again after them.
    pub(super) fn record_client_if_admitted(&mut self, login: ClientLogin, actor: &mut Context<Self>) {
        self.unless_revoked(actor, move |session, actor| {
            session.check_login(actor, move |verdict, session, actor| match verdict {
                Ok(()) => {
                    session.unless_revoked(actor, move |session, actor| session.record_client(login, actor))
                }
                Err(refusal) => session.fail(to_stream_error(refusal)),
            });
        });
    }

    /// Requests a resource or an earlier stream from the user entity, unless the login is refused.
    pub(super) fn request_session(&mut self, session_request: AttachRequest, actor: &mut Context<Self>) {
        self.check_login(actor, move |verdict, session, _| match verdict {
            Ok(()) => session.send_session_request(session_request),
            Err(refusal) => session.refuse_session_request(&session_request, refusal),
        });
    }

    /// Passes the verdict on the login to `on_verdict`. Scripts that have admitted the login are not called again.
    ///
    /// The entity checks the account's status again at each request of a login. So without a script's hook, the session
    /// saves the store query of [`SessionServices::admit_login`].
    fn check_login(
        &mut self,
        actor: &mut Context<Self>,
        on_verdict: impl FnOnce(Result<(), StanzaError>, &mut Self, &mut Context<Self>) + 'static,
    ) {
        let Some(account) = self.account_to_check() else { return on_verdict(Ok(()), self, actor) };
        let mechanism = self.login.as_ref().map_or("", |login| login.mechanism);
        let attempt = LoginAttempt { account: account.clone(), address: self.address, mechanism };
        let services = Arc::clone(&self.services);
        let verdict = async move { services.admit_login(attempt).await };
        actor.spawn(wrap_future::<_, Self>(verdict).map(move |verdict, session, actor| {
            if verdict.is_ok()
                && let Some(login) = &mut session.login
            {
                login.admitted_account = Some(account);
            }
            if session.phase == ConnectionPhase::Open {
                on_verdict(verdict, session, actor);
            }
            session.continue_stream(actor);
        }));
    }

    /// The account of the login, if scripts still have to decide about it.
    fn account_to_check(&self) -> Option<BareJid> {
        let account = self.user.as_ref()?.jid();
        let admitted = self.login.as_ref().and_then(|login| login.admitted_account.as_ref());
        let needs_check = self.services.has_login_hook(account) && admitted != Some(account);
        needs_check.then(|| account.clone())
    }

    fn refuse_session_request(&mut self, session_request: &AttachRequest, refusal: StanzaError) {
        if self.stream.as_ref().is_some_and(|stream| stream.has_inline_requests()) {
            self.fail(to_stream_error(refusal));
            return;
        }
        let Some(stream) = &mut self.stream else { return };
        match session_request {
            AttachRequest::Bind(_) => stream.on_bind_rejected(&refusal, &mut self.output),
            AttachRequest::Resume(..) => {
                stream.on_resume_failed(StanzaCondition::ItemNotFound, None, &mut self.output)
            }
        }
        self.needs_poll = true;
    }

    fn send_session_request(&mut self, session_request: AttachRequest) {
        if self.phase == ConnectionPhase::Open {
            self.send_to_user(session_request.to_event(Some(self.address)));
            self.pending_request = Some(Box::new(session_request));
        }
    }
}
