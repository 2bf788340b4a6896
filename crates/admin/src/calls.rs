//! Takes the requests that entities pass to the server, and carries out the actions of scripts.

use clap::ValueEnum;
use serde_json::Value;
use stentor_engine::Key;
use stentor_entities::protocol::{Internal, push::Notify, scripts::Asks};
use stentor_entities::scripts::Action;
use stentor_jobs::webhooks::Due;
use stentor_runtime::OnCall;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Jid, Kind, MessageType, Stanza, ns};
use tokio::runtime::Handle;

use crate::submit::Repeatable;
use crate::{Answer, Caller, Context, ControlError, Entry, Identity, Role, ad_hoc};

impl Context {
    /// The receiver of the requests: questions of scripts, notifications of block lists and for apps, requests to the
    /// proxy, and administrators' commands.
    /// From now on, the actions of scripts are carried out too.
    pub fn receiver(&self) -> OnCall {
        let context = self.clone();
        self.webhooks.perform_by(Box::new(move |due| Box::pin(context.clone().perform(due))));
        let (jobs, thread, commands) = (self.jobs.clone(), Handle::current(), ad_hoc::receiver(self));
        Box::new(move |request| match (request.kind(), request.from()) {
            (Kind::Message, Some(from)) => jobs.block_lists.notified_by(from),
            // Entities and the services' places limit these tasks.
            _ if Asks::is_in(&request) => drop(thread.spawn(jobs.clone().ask_for_script(request))),
            _ if Notify::is_in(&request) => drop(thread.spawn(jobs.clone().notify_app(request))),
            _ if request.has_child("query", ns::BYTESTREAMS) => {
                let jobs = jobs.clone();
                thread.spawn(async move {
                    jobs.proxy.answer(&request).await.map(|it| jobs.administration.answer_call(it))
                });
            }
            _ => commands(request),
        })
    }

    async fn perform(self, Due { script, host, id, action }: Due) -> Answer<()> {
        let (operation, mut input) = match action {
            Action::Send { to, text } => return self.send_as_host(&host, &to, &text, &id).await,
            Action::Call { operation, input } => (operation, input),
        };
        let config = self.config();
        let settings = config.scripts.iter().find(|it| it.name == script);
        let role = settings.and_then(|it| Role::from_str(it.role?, false).ok());
        let role = role.ok_or_else(|| ControlError::forbidden("the script has no role any more"))?;
        let domain = settings.filter(|it| !it.domains.is_empty()).map(|_| host);
        if Entry::named(&operation)?.fields().iter().any(|field| field.name == "idempotency_key")
            && let Value::Object(input) = &mut input
        {
            input.entry("idempotency_key").or_insert(id.into());
        }
        self.dispatch(&Caller::new(Identity::Script(script), role, domain), &operation, input).await.map(drop)
    }

    async fn send_as_host(&self, host: &str, to: &str, text: &str, id: &str) -> Answer<()> {
        let (host, to) = BareJid::parse(host)
            .and_then(|host| Ok((host, Jid::parse(to)?)))
            .map_err(ControlError::bad_request)?;
        if !matches!(self.hosts().entity_of(&to), Some(Key::User(_) | Key::Domain(_))) {
            return Err(ControlError::refused(format!(
                "{to} is no person whom this server can reach; for a room, call room.post"
            )));
        }
        let request = Repeatable::new(Key::User(host), Some(id), &text)?;
        if request.first_answer(self).await?.is_none() {
            let body = ElementBuilder::new("body", ns::CLIENT).text(text).build();
            let mut message = Stanza::message(MessageType::Chat).with_to(to).with(&body);
            message.set_id(Some(id));
            request.submit(self, &message).await?;
        }
        Ok(())
    }
}
