//! Asks the operator's scripts whether a client may register, or log in.

use super::{Session, SessionServices};
use actix::Context;
use std::sync::Arc;
use stentor_engine::{AttachRequest, CommandReply, EntityCommand, EntityKey};
use stentor_runtime::ScriptHook;
use stentor_runtime::protocol::InternalElement;
use stentor_runtime::protocol::scripts::LoginCheck;
use stentor_xmpp::{BareJid, StanzaCondition, StanzaError, StanzaErrorType, is_guest};

impl SessionServices {
    /// Lets the scripts of an account or a host decide.
    pub(super) async fn check_with_scripts(
        &self,
        owner: BareJid,
        request: impl InternalElement,
    ) -> Result<(), StanzaError> {
        match self.runtime.request(EntityKey::User(owner), EntityCommand::Request(request.to_iq())).await {
            Some(CommandReply::Response(response)) => response.error().map_or(Ok(()), Err),
            Some(CommandReply::NotFound) => Err(StanzaCondition::NotAllowed.into()),
            _ => Err(StanzaError::new(StanzaCondition::InternalServerError).with_type(StanzaErrorType::Wait)),
        }
    }
}

impl Session {
    /// Requests a resource or an earlier stream from the user entity, unless a script refuses the login.
    pub(super) fn request_session(&mut self, session_request: AttachRequest, actor: &mut Context<Self>) {
        let has_hook =
            |account: &BareJid| self.services.runtime.hosts().has_hook(ScriptHook::Login, account.domain());
        let Some(account) = self.user.as_ref().map(|user| user.jid().clone()).filter(has_hook) else {
            self.send_session_request(session_request);
            return;
        };
        let mechanism = self.login.as_ref().map_or("", |login| login.mechanism).to_owned();
        let request =
            LoginCheck { account: account.to_string(), address: self.address.to_string(), mechanism };
        // A guest has no account before it binds.
        let services = Arc::clone(&self.services);
        let owner = if is_guest(&account) { account.to_domain() } else { account };
        let verdict = async move { services.check_with_scripts(owner, request).await };
        self.await_response(None, verdict, actor, |verdict, session| {
            let (Err(error), Some(stream)) = (verdict, &mut session.stream) else {
                session.send_session_request(session_request);
                return;
            };
            match session_request {
                AttachRequest::Bind(_) => stream.on_bind_rejected(&error, &mut session.output),
                AttachRequest::Resume(..) => {
                    stream.on_resume_failed(StanzaCondition::ItemNotFound, None, &mut session.output)
                }
            }
            session.needs_poll = true;
        });
    }

    fn send_session_request(&mut self, session_request: AttachRequest) {
        if self.phase == super::ConnectionPhase::Open {
            self.send_to_user(session_request.to_event(Some(self.address)));
            self.pending_request = Some(Box::new(session_request));
        }
    }
}
