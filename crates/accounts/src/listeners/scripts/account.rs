//! The hooks of an account. A host runs `register`, and the `login` of guests.

use crate::user::{
    AccountFact, AccountListener, AccountView, FilterStage, FilterStep, HandlerResponse, HandlerResult,
    IqRequest, IqTarget, RequestOrigin,
};
use serde_json::{Value, json};
use std::sync::Arc;
use stentor_engine::ForwardOutcome;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::protocol::scripts::{
    ClaimsRequest, LoginCheck, LoginClaims, RegistrationCheck, ScriptHookRequest, ScriptServiceRequest,
    ScriptServiceResponse,
};
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_entity_core::scripts::{
    HookDecision, HookInvocation, RECORD_PREFIX, Script, ScriptHook, ScriptRunner, ScriptWriter,
    event_argument,
};
use stentor_entity_core::state::{FilterVerdict, ListenerRecoverFn, stored};
use stentor_xmpp::{BareJid, IqType, Jid, Stanza, StanzaCondition, StanzaError, StanzaKind, is_guest, ns};

/// The record with the claims of the token with which the account has last logged in.
const CLAIMS_RECORD: &str = "claims";
/// The maximum size of the claims. They are sent in the request to enter a room.
const CLAIMS_BYTES_MAX: usize = 8 * 1024;
/// The claims that describe one token or one login, and not the person: the times and ids of JWT and OpenID Connect,
/// and those that Keycloak, Microsoft Entra and Amazon Cognito add.
const TOKEN_CLAIMS: [&str; 16] = [
    "exp",
    "iat",
    "nbf",
    "jti",
    "auth_time",
    "nonce",
    "sid",
    "at_hash",
    "c_hash",
    "s_hash",
    "session_state",
    "uti",
    "rh",
    "aio",
    "origin_jti",
    "event_id",
];

/// The namespaces of elements that accompany a notification or an archive's result, and have no content for the person.
const ENVELOPE_NAMESPACES: [&str; 5] = [
    ns::DELAY,
    ns::HINTS,
    ns::STANZA_IDS,
    "http://jabber.org/protocol/shim",
    "http://jabber.org/protocol/address",
];

/// Removes the claims that differ at each login, so that they cause no new check of the account's rooms.
fn lasting_claims(mut claims: Value) -> Value {
    if let Value::Object(claims) = &mut claims {
        claims.retain(|name, _| !TOKEN_CLAIMS.contains(&name.as_str()));
    }
    claims
}

/// True for a node's notification or an archive's result, without anything else. No client can send one, since its
/// server stamps its stanzas with a full address.
fn is_from_node_or_archive(stanza: &Stanza) -> bool {
    let mut content =
        stanza.children().filter(|child| !ENVELOPE_NAMESPACES.contains(&child.namespace)).peekable();
    stanza.kind() == StanzaKind::Message
        && stanza.from().is_some_and(Jid::is_bare)
        && content.peek().is_some()
        && content.all(|child| child.is("event", ns::PUBSUB_EVENT) || child.is("result", ns::ARCHIVE))
}

/// The state of scripts in an account.
#[derive(Default)]
pub(crate) struct AccountScripts {
    runner: ScriptRunner,
    claims: Value,
}

type AccountScriptsView<'a> = AccountView<'a, AccountScripts>;

impl AccountListener for AccountScripts {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[
        (RECORD_PREFIX, |scripts, record| scripts.runner.recover(record)),
        (CLAIMS_RECORD, |scripts, record| {
            scripts.claims = stored::decode::<[Value; 1]>(record).map(|[claims]| claims).unwrap_or_default()
        }),
    ];

    #[inline]
    fn on_fact(account: &mut AccountScriptsView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::Removing { .. } => account.refuse_waiting_logins(),
            AccountFact::RoomsToRecheck(rooms) => account.recheck_rooms(rooms),
            _ if account.hosts().scripts.is_empty() => {}
            // Otherwise a script that responds to each message would respond to its own.
            AccountFact::EventEmitted(change)
                if change
                    .data
                    .get("from")
                    .and_then(Value::as_str)
                    .is_some_and(|from| account.hosts().serves(from)) => {}
            AccountFact::EventEmitted(change) => {
                let predicate = |script: &Script| script.manifest.wants(change);
                if account.hosts().scripts.iter().any(|script| predicate(script)) {
                    account.run(HookInvocation {
                        predicate: &predicate,
                        ..HookInvocation::new(&[ScriptHook::Event], None, event_argument(change))
                    });
                }
            }
            AccountFact::EventEnd { .. }
                if account.existing_state().is_some_and(|scripts| scripts.runner.needs_alarm()) =>
            {
                let (runner, writer) = account.runner_and_writer();
                runner.set_alarm(writer);
            }
            _ => {}
        }
    }

    #[inline]
    fn filter_outgoing(
        account: &mut AccountScriptsView<'_>,
        message: &mut Stanza,
        may_repeat: bool,
    ) -> FilterVerdict {
        let is_message = message.kind() == StanzaKind::Message;
        let hook = if is_message { ScriptHook::Sent } else { ScriptHook::ContactRequest };
        if !account.has_hook(hook) || message.is_error() && !message.has_child("body", ns::CLIENT) {
            return FilterVerdict::Pass;
        }
        // A message that will be retransmitted must not have been counted, or have caused an action.
        if may_repeat {
            let error = StanzaError::new(StanzaCondition::ResourceConstraint);
            return FilterVerdict::Reject(error.with_text(
                "Too many errors are waiting for your client's acknowledgement. Try again later.",
            ));
        }
        let decision =
            account.run(HookInvocation::new(&[hook], Some(message), account.hook_context(message.to())));
        if let Some((script, peer)) = decision.dropped_by.as_deref().zip(message.to()) {
            account.emit(AccountFact::Dropped { stanza: message, peer, is_sent: true, script });
        }
        match (decision.verdict, decision.changed) {
            (FilterVerdict::Pass, Some(changed)) => {
                *message = changed;
                FilterVerdict::Changed
            }
            (verdict, _) => verdict,
        }
    }

    #[inline]
    fn filter_incoming(
        account: &mut AccountScriptsView<'_>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        match filter_stage {
            FilterStage::First if stanza.from().is_some_and(Jid::is_bare) && ClaimsRequest::is_in(stanza) => {
                account.respond_with_claims(stanza);
                FilterStep::CONSUMED
            }
            FilterStage::First if stanza.kind() == StanzaKind::Iq && ScriptServiceResponse::is_in(stanza) => {
                let waited = ScriptServiceResponse::from_stanza(stanza)
                    .and_then(|response| account.runner.on_response(response));
                account.resume_request(waited);
                FilterStep::CONSUMED
            }
            FilterStage::First if stanza.kind() == StanzaKind::Iq && ScriptServiceRequest::is_in(stanza) => {
                account.handle_count_request(stanza);
                FilterStep::CONSUMED
            }
            _ => FilterStep::Continue,
        }
    }

    fn filter_sender(account: &mut AccountScriptsView<'_>, actor: &Jid, stanza: &Stanza) -> FilterStep {
        if !account.has_hook(ScriptHook::Received)
            || !account.status().exists
            || is_from_node_or_archive(stanza)
        {
            return FilterStep::Continue;
        }
        let mut context = account.hook_context(Some(actor));
        if let Some(fields) = context.as_object_mut() {
            fields.insert("sender".to_owned(), actor.as_str().into());
        }
        let decision = account.run(HookInvocation::new(&[ScriptHook::Received], Some(stanza), context));
        if let Some(script) = decision.dropped_by.as_deref() {
            account.emit(AccountFact::Dropped { stanza, peer: actor, is_sent: false, script });
        }
        match decision.verdict {
            FilterVerdict::Pass | FilterVerdict::Changed => FilterStep::Continue,
            FilterVerdict::Reject(error) => FilterStep::Done(ForwardOutcome::Rejected(error)),
            FilterVerdict::Drop => FilterStep::CONSUMED,
            FilterVerdict::Wait => FilterStep::Done(ForwardOutcome::Deferred),
        }
    }

    fn rewrite_outgoing(account: &mut AccountScriptsView<'_>, _: usize, stanza: &mut Stanza) {
        account.add_claims_to_request(stanza);
    }

    fn handle_iq(
        account: &mut AccountScriptsView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        let namespace = request.payload.namespace();
        let is_declared = || {
            account.hosts().script_namespaces(account.jid().domain()).any(|declared| declared == namespace)
        };
        let is_handled = match iq_target {
            IqTarget::Operator => namespace == LoginClaims::NAMESPACE,
            IqTarget::OwnAccount | IqTarget::Server => request.origin.client().is_some() && is_declared(),
            IqTarget::Account | IqTarget::Uploads | IqTarget::Proxy => false,
        };
        is_handled.then(|| account.run_request_hook(request.stanza))
    }

    fn on_timer(account: &mut AccountScriptsView<'_>, number: u64) {
        let hosts = Arc::clone(account.hosts());
        let (runner, writer) = account.runner_and_writer();
        let (timers, waited) = runner.on_timer(&hosts, number, writer);
        account.resume_request(waited);
        for timer in timers {
            let event = json!({ "type": "timer", "name": timer.name, "data": timer.value, "account": account.jid().as_str() });
            account.run(HookInvocation {
                predicate: &|script| script.name == timer.script,
                ..HookInvocation::new(&[ScriptHook::Event], None, event)
            });
        }
    }

    fn waits_for(&self, sender: &Jid) -> bool {
        self.runner.waits_for(sender)
    }

    fn is_idle(&self) -> bool {
        self.runner.is_idle()
    }
}

impl<'a> AccountScriptsView<'a> {
    #[inline]
    fn has_hook(&self, hook: ScriptHook) -> bool {
        self.hosts().has_hook(hook, self.jid().domain())
    }

    /// False for a host, which has no account but runs hooks.
    fn is_removed_account(&self) -> bool {
        !self.status().exists && self.jid().local().is_some()
    }

    fn runner_and_writer(&mut self) -> (&mut ScriptRunner, ScriptWriter<'_, 'a>) {
        let now = self.now;
        let expiry_time = self.hosts().expiry_time(now.unix);
        let (state, _, out) = self.split();
        (&mut state.runner, ScriptWriter { now, expiry_time, collection: STATE, out })
    }

    fn run(&mut self, invocation: HookInvocation<'_>) -> HookDecision {
        let hosts = Arc::clone(self.hosts());
        let jid = self.jid().clone();
        // The next person with this name must inherit nothing.
        let exists = !self.is_removed_account();
        let (runner, writer) = self.runner_and_writer();
        let mut decision = runner.run(&hosts, &jid, invocation, writer);
        if exists {
            let (runner, writer) = self.runner_and_writer();
            runner.store(std::mem::take(&mut decision.changes), writer);
        }
        for action in std::mem::take(&mut decision.actions) {
            self.emit_event(action);
        }
        decision
    }

    /// The claims of the last login. Those of an earlier provider do not count.
    pub(super) fn claims(&self) -> Option<&Value> {
        let has_provider = self.hosts().get(self.jid().domain()).is_some_and(|host| host.has_provider);
        Some(&self.claims).filter(|claims| has_provider && !claims.is_null())
    }

    /// A hook's last argument. It describes the account, and says whether `other` is a contact.
    fn hook_context(&self, other: Option<&Jid>) -> Value {
        let contact = other.and_then(|other| self.roster().get(&other.to_bare()));
        let is_contact = contact.is_some_and(|item| {
            item.subscription.state.is_to()
                || item.subscription.state.is_from()
                || item.is_dormant_colleague()
        });
        json!({
            "account": self.jid().as_str(),
            "age": self.now.unix.saturating_sub(self.created()) / 1_000,
            "groups": self.all_listeners().groups(),
            "claims": self.claims(),
            "is_contact": is_contact,
        })
    }

    /// A host increments a counter for a script in one of its accounts or rooms, and responds like a web service.
    fn handle_count_request(&mut self, iq: &Stanza) {
        let Some((request, owner)) = ScriptServiceRequest::from_stanza(iq).zip(iq.from()) else { return };
        let hosts = Arc::clone(self.hosts());
        let Some(target) = hosts.entity_or_host(owner) else { return };
        let id = request.id.clone();
        let (runner, writer) = self.runner_and_writer();
        let answer = runner.increment_for(request, &hosts, writer);
        let response = ScriptServiceResponse { id, answer }.to_element();
        self.out.relay(target, Stanza::iq(IqType::Result, "count").with_to(owner.clone()).with(&response));
    }

    fn login_invocation<'r>(&self, login: &LoginCheck, request: &'r Stanza) -> HookInvocation<'r> {
        let is_guest = BareJid::parse(&login.account).is_ok_and(|jid| is_guest(&jid));
        let age = if is_guest { 0 } else { self.now.unix.saturating_sub(self.created()) / 1_000 };
        let context = json!({
            "account": login.account, "address": login.address, "mechanism": login.mechanism, "is_guest": is_guest,
            "age": age, "groups": self.all_listeners().groups(), "claims": self.claims(),
        });
        HookInvocation::new(&[ScriptHook::Login], Some(request), context)
    }

    fn run_request_hook(&mut self, request: &Stanza) -> HandlerResult {
        let payload = request.payload();
        let namespace = payload.as_ref().map_or("", |payload| payload.namespace());
        let invocation_of = |hooks, context| HookInvocation::new(hooks, Some(request), context);
        let invocation = match IqPayload::decode(payload.as_ref()) {
            Some(ScriptHookRequest::LoginClaims(LoginClaims { json })) => return self.store_claims(&json),
            Some(ScriptHookRequest::RegistrationCheck(RegistrationCheck {
                account,
                address,
                is_invited,
            })) => {
                let name = account.split('@').next();
                let context =
                    json!({ "account": account, "name": name, "address": address, "is_invited": is_invited });
                invocation_of(&[ScriptHook::Register], context)
            }
            Some(ScriptHookRequest::LoginCheck(_)) if self.is_removed_account() => {
                return Err(StanzaCondition::NotAuthorized.into());
            }
            Some(ScriptHookRequest::LoginCheck(login)) => self.login_invocation(&login, request),
            None => HookInvocation {
                predicate: &|script| script.manifest.namespaces.iter().any(|declared| declared == namespace),
                ..invocation_of(&[ScriptHook::Request], self.hook_context(None))
            },
        };
        let decision = self.run(invocation);
        match (decision.result(), decision.verdict) {
            (_, FilterVerdict::Reject(error)) => Err(error),
            (_, FilterVerdict::Wait) => Ok(HandlerResponse::Deferred),
            (result, _) => Ok(result.map_or(HandlerResponse::Empty, HandlerResponse::Payload)),
        }
    }

    /// Runs a request again that has waited for a web service. The core does that for other stanzas.
    fn resume_request(&mut self, waited: Option<Stanza>) {
        match waited.filter(|stanza| stanza.kind() == StanzaKind::Iq) {
            Some(request) if request.from().is_some_and(|from| from.local().is_none()) => {
                self.handle_iq(RequestOrigin::Operator, IqTarget::Operator, &request);
            }
            Some(request) => {
                let result = self.run_request_hook(&request);
                self.respond_later(&request, result);
            }
            None => {}
        }
    }

    /// Responds to the logins that wait for a web service, before the account's removal discards them.
    fn refuse_waiting_logins(&mut self) {
        let Some(scripts) = self.existing_state() else { return };
        let waiting = scripts.runner.suspended_stanzas();
        let logins: Vec<Stanza> = waiting.filter(|stanza| LoginCheck::is_in(stanza)).cloned().collect();
        for login in logins {
            self.resume_request(Some(login));
        }
    }

    fn store_claims(&mut self, json: &str) -> HandlerResult {
        let mut claims = stored::decode(json.as_bytes()).unwrap_or_default();
        if json.len() > CLAIMS_BYTES_MAX {
            self.out.limit_reached(format!(
                "Token claims larger than {CLAIMS_BYTES_MAX} bytes are not passed to scripts. Put fewer \
                 claims in the token."
            ));
            claims = Value::Null;
        }
        if self.claims != claims {
            // In a list, since a claim `v` would pass for the record's version.
            self.out.put(STATE, CLAIMS_RECORD, stored::encode(&[&claims]));
            let previous = std::mem::replace(&mut self.claims, claims);
            if lasting_claims(previous) != lasting_claims(self.claims.clone()) {
                self.report_changed_claims();
            }
        }
        Ok(HandlerResponse::Empty)
    }
}
