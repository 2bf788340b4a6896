//! Handles the requests that entities pass to the server, and executes the actions of scripts.

use serde_json::Value;
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{
    FullQueueNotice, NameChangeNotice, SelfRemovalNotice, is_account_notice,
};
use stentor_entity_core::protocol::push::PushRequest;
use stentor_entity_core::protocol::scripts::ScriptServiceRequest;
use stentor_entity_core::scripts::ScriptAction;
use stentor_jobs::webhooks::DueScriptAction;
use stentor_runtime::CallHandler;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, StanzaCondition, StanzaKind, is_guest, ns};
use tokio::runtime::Handle;

use crate::inputs::AccountJid;
use crate::limits::TRANSFER_ACCESS_CHECK_INTERVAL;
use crate::operations::people::user_trash::TrashUsers;
use crate::submit::{IdempotentRequest, set_default_idempotency_key};
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, OperationEntry, OperationResult, ad_hoc};

impl AdminContext {
    /// The handler for the requests of entities: web requests of scripts, notifications of block lists and for apps,
    /// requests to the proxy, notices of accounts, and administrators' commands. Creating it also starts the execution of scripts' actions.
    pub fn call_handler(&self) -> CallHandler {
        let context = self.clone();
        self.webhooks
            .set_action_executor(Box::new(move |due| Box::pin(context.clone().run_script_action(due))));
        let context = self.clone();
        let jobs = self.jobs.clone();
        let runtime = Handle::current();
        let commands = ad_hoc::request_handler(self);
        Box::new(move |request| match (request.kind(), request.from()) {
            (StanzaKind::Message, Some(from)) => jobs.block_lists.on_notification(from),
            // The entities and the services' permits limit the number of these tasks.
            _ if ScriptServiceRequest::is_in(&request) => {
                drop(runtime.spawn(jobs.clone().handle_script_request(request)))
            }
            _ if PushRequest::is_in(&request) => drop(runtime.spawn(jobs.clone().notify_app(request))),
            _ if request.has_child("query", ns::BYTESTREAMS) => {
                runtime.spawn(context.clone().handle_proxy_request(request));
            }
            (_, Some(account)) if request.has_child("query", ns::REGISTER) => {
                runtime.spawn(context.clone().delete_for_client(account.to_bare(), request.clone()));
            }
            (_, Some(account)) if NameChangeNotice::is_in(&request) => {
                context.name_index.push(account.to_bare())
            }
            (_, Some(account)) if FullQueueNotice::is_in(&request) => {
                let is_outbox = FullQueueNotice::from_stanza(&request).is_some_and(|notice| notice.is_outbox);
                context.monitor.record_full_queue(account.to_bare(), is_outbox);
            }
            (_, Some(account)) if SelfRemovalNotice::is_in(&request) => {
                runtime.spawn(context.clone().audit_self_removal(account.to_bare()));
            }
            (_, Some(from)) if is_account_notice(&request) => {
                context.record_notice(&from.to_bare(), &request)
            }
            _ => commands(request),
        })
    }

    /// Deletes an account at the request of its client. The account itself responds if that succeeds.
    async fn delete_for_client(self, account: BareJid, request: Stanza) {
        let trash = TrashUsers { accounts: vec![AccountJid(account.clone())], force: false };
        let Err(error) = self.call(&Caller::owner(&account), trash).await else { return };
        let condition = match error.kind {
            ControlErrorKind::Forbidden => StanzaCondition::NotAllowed,
            _ => StanzaCondition::InternalServerError,
        };
        if let Some(response) = request.error_reply(condition.into()) {
            self.administration.respond_to_call(response);
        }
    }

    async fn handle_proxy_request(self, request: Stanza) {
        let Some(account) = request.from().map(Jid::to_bare) else { return };
        let access_ended = self.clone().wait_for_end_of_access(account);
        if let Some(response) = self.proxy.handle_request(&request, access_ended).await {
            self.administration.respond_to_call(response);
        }
    }

    /// Resolves when an account's current generation has ended, or it may not act. An outage of the store does not end it.
    async fn wait_for_end_of_access(self, account: BareJid) {
        let mut granted_in = self.active_generation(&account).await.ok().flatten();
        loop {
            tokio::time::sleep(TRANSFER_ACCESS_CHECK_INTERVAL).await;
            match self.active_generation(&account).await {
                Ok(Some(current)) if *granted_in.get_or_insert(current) == current => {}
                Ok(_) => return,
                Err(_) => {}
            }
        }
    }

    async fn run_script_action(
        self,
        DueScriptAction { script, host, id, action }: DueScriptAction,
    ) -> OperationResult<()> {
        let (operation, mut input) = match action {
            ScriptAction::Send { to, text } => return self.send_as_host(&host, &to, &text, &id).await,
            ScriptAction::Call { operation, input } => (operation, input),
        };
        let config = self.config();
        let settings = config.scripts.iter().find(|settings| settings.name == script);
        let settings =
            settings.ok_or_else(|| ControlError::forbidden("the script was removed by a reload"))?;
        let caller = Caller::script(settings, &host)?;
        if OperationEntry::find(&operation)?.accepts_idempotency_key()
            && let Value::Object(input) = &mut input
        {
            set_default_idempotency_key(input, &id);
        }
        self.dispatch(&caller, &operation, input).await.map(drop)
    }

    async fn send_as_host(&self, host: &str, to: &str, text: &str, id: &str) -> OperationResult<()> {
        let (host, to) = BareJid::parse(host)
            .and_then(|host| Ok((host, Jid::parse(to)?)))
            .map_err(ControlError::bad_request)?;
        let recipient = self.hosts().entity_of(&to);
        if !matches!(recipient, Some(EntityKey::User(_) | EntityKey::Domain(_))) {
            return Err(ControlError::refused(format!(
                "{to} is not a user that this server can reach; to post in a room, call room.post"
            )));
        }
        let request = IdempotentRequest::new(EntityKey::User(host), Some(id), &text)?;
        if request.previous_result(self).await?.is_none() {
            let body = ElementBuilder::new("body", ns::CLIENT).text(text).build();
            let mut message = Stanza::message(MessageType::Chat).with_to(to).with(&body);
            message.set_id(Some(id));
            request.submit(self, &message).await?;
        }
        // The check comes last, so that it never stops a message to an account that is just being created.
        if let Some(EntityKey::User(account)) = recipient
            && account.local().is_some()
            && !is_guest(&account)
            && let Err(error) = self.send_command(&account, EntityCommand::Describe).await
            && error.kind == ControlErrorKind::NotFound
        {
            return Err(error);
        }
        Ok(())
    }
}
