//! Asks the operator's scripts whether a client may register, or log in.

use super::{Services, Session};
use actix::Context;
use std::sync::Arc;
use stentor_engine::{Asking, Command, Key, Reply};
use stentor_runtime::Hook;
use stentor_runtime::protocol::{Internal, scripts::MayLogIn};
use stentor_xmpp::{BareJid, Condition, ErrorType, StanzaError, is_guest};

impl Services {
    /// Lets the scripts of an account or a host decide.
    pub(super) async fn ask_scripts(
        &self,
        owner: BareJid,
        request: impl Internal,
    ) -> Result<(), StanzaError> {
        match self.administration.ask(Key::User(owner), Command::Request(request.to_iq())).await {
            Some(Reply::Answer(answer)) => answer.error().map_or(Ok(()), Err),
            Some(Reply::NotFound) => Err(Condition::NotAllowed.into()),
            _ => Err(StanzaError::new(Condition::InternalServerError).with_type(ErrorType::Wait)),
        }
    }
}

impl Session {
    /// Asks the user for a resource or an earlier stream, unless a script refuses the login.
    pub(super) fn ask(&mut self, asking: Asking, actor: &mut Context<Self>) {
        let has_hook = |it: &BareJid| self.services.administration.hosts().has_hook(Hook::Login, it.domain());
        let Some(account) = self.user.as_ref().map(|user| user.jid().clone()).filter(has_hook) else {
            return self.ask_user(asking);
        };
        let mechanism = self.login.as_ref().map_or("", |login| login.mechanism).to_owned();
        let request = MayLogIn { account: account.to_string(), address: self.address.to_string(), mechanism };
        // A guest has no account before it binds.
        let (services, owner) =
            (Arc::clone(&self.services), if is_guest(&account) { account.to_domain() } else { account });
        let verdict = async move { services.ask_scripts(owner, request).await };
        self.await_answer(None, verdict, actor, |verdict, session| {
            let (Err(error), Some(stream)) = (verdict, &mut session.stream) else {
                return session.ask_user(asking);
            };
            match asking {
                Asking::Bind(_) => stream.bind_refused(&error, &mut session.output),
                Asking::Resume(..) => {
                    stream.resume_failed(Condition::ItemNotFound, None, &mut session.output)
                }
            }
            session.is_settling = true;
        });
    }

    fn ask_user(&mut self, asking: Asking) {
        if self.phase == super::Phase::Open {
            self.tell_user(asking.event(Some(self.address)));
            self.asking = Some(Box::new(asking));
        }
    }
}
