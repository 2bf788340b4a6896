//! Executes the actions of the stream's state machine.

use super::pump::uptime;
use super::{ConnectionPhase, Session, token};
use crate::addresses::LoginDecision;
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use std::time::{Duration, Instant};
use stentor_auth::LoginRefusal;
use stentor_engine::{AttachRequest, EntityKey, StreamEnd, StreamId};
use stentor_runtime::RuntimeCounter;
use stentor_stream::{
    ClientStreamAction, ClientStreamProgress, PostponeReason, StreamDeadline, limits as stream_limits,
};
use stentor_xmpp::{Stanza, StanzaCondition, StanzaCounter};

impl Session {
    /// Passes as much of `rest` to the stream as it accepts, and executes its actions. Without a permit, the input of
    /// a client that has logged in is not consumed.
    pub(super) fn step(&mut self, rest: &mut &[u8], actor: &mut Context<Self>) {
        let serial = self.serial();
        let needs_permit = self.attachment.is_some() && !rest.is_empty();
        if needs_permit
            && let Some(waker) = &self.waker
            && !self.ticket.acquire_for_stanzas(serial, rest.len(), waker)
        {
            self.feed(&mut &[][..], actor);
        } else {
            self.feed(rest, actor);
        }
    }

    fn feed(&mut self, rest: &mut &[u8], actor: &mut Context<Self>) {
        loop {
            if !self.batch.is_empty() && self.batch.len() >= self.window_available() {
                // The limit of unconfirmed stanzas is reached. The rest stays in `input` until some are confirmed.
                break;
            }
            if self.is_moving || self.congested_audience.is_some() {
                break;
            }
            self.end_if_blocked();
            let Some(stream) = &mut self.stream else { break };
            let progress = stream.receive(rest, &mut self.output);
            if let Some(login) = &mut self.login {
                // In the other stages, the stream waits for the client's handshake or for its end.
                login.is_response_pending = matches!(progress, ClientStreamProgress::Wait)
                    && stream.deadline() == StreamDeadline::Negotiation;
            }
            match progress {
                ClientStreamProgress::Action(action) => self.handle_action(action, rest, actor),
                ClientStreamProgress::More | ClientStreamProgress::Wait => break,
                ClientStreamProgress::Ended => {
                    self.end();
                    break;
                }
            }
        }
        self.send_batch();
        self.query_handled_count();
    }

    fn window_available(&self) -> usize {
        self.attachment.as_ref().map_or(1, |attachment| attachment.remaining_capacity())
    }

    fn handle_action(&mut self, action: ClientStreamAction, rest: &mut &[u8], actor: &mut Context<Self>) {
        self.liveness.element_finished(uptime());
        match action {
            ClientStreamAction::Stanza(stanza) => {
                self.throttle_after(&stanza);
                self.batch.push(stanza);
            }
            action => {
                // All other actions must stay in order with earlier stanzas.
                self.send_batch();
                self.handle_unbatched_action(action, rest, actor);
            }
        }
    }

    fn handle_unbatched_action(
        &mut self,
        action: ClientStreamAction,
        rest: &mut &[u8],
        actor: &mut Context<Self>,
    ) {
        match action {
            ClientStreamAction::Stanza(stanza) => self.batch.push(stanza),
            ClientStreamAction::HandledByStream(response) => {
                self.on_handled_by_stream(response.map(|response| *response))
            }
            ClientStreamAction::AckRequest => self.on_ack_request(),
            ClientStreamAction::Ack(h) => self.on_ack(StanzaCounter(h)),
            ClientStreamAction::ClientState { is_active } => self.client_state.set_active(is_active),
            ClientStreamAction::EnableSm { resume, max } => self.enable_sm(resume, max),
            ClientStreamAction::BeginSession { carbons, is_active } => {
                self.client_state.set_active(is_active);
                self.begin_session(carbons, actor);
            }
            ClientStreamAction::Bind { jid } => self.unless_revoked(actor, move |session, actor| {
                session.user = Some(EntityKey::User(jid.to_bare()));
                session.record_bound_resource(&jid, actor);
                let resource = jid.resource().into();
                session.request_session(AttachRequest::Bind(resource), actor);
            }),
            ClientStreamAction::Resume { previd, h } => self.unless_revoked(actor, move |session, actor| {
                session.resume(&previd, StanzaCounter(h), actor)
            }),
            ClientStreamAction::StartTls { host } => {
                // RFC 6120 5.4.3.3: bytes that arrived without TLS after `<starttls/>` are ignored.
                *rest = &[];
                self.input.clear();
                self.pending_tls = Some(host);
            }
            ClientStreamAction::NeedCredentials { account } => self.lookup_credentials(account, actor),
            ClientStreamAction::Verify(check) => self.verify_password(check, actor),
            ClientStreamAction::CheckWithProvider(login) => self.check_with_provider(*login, actor),
            ClientStreamAction::NeedClient { account, id } => self.find_client(account, id, actor),
            ClientStreamAction::RecordClient(login) => self.record_client_if_admitted(*login, actor),
            ClientStreamAction::Authenticated { account, mechanism } => {
                stentor_runtime::increment(RuntimeCounter::Authenticated, 1);
                tracing::info!(%account, mechanism = mechanism.name(), address = %self.address, "authenticated");
                if let Some(unauthenticated) = self.unauthenticated.take() {
                    unauthenticated.record_success(&account, Instant::now());
                }
                if let Some(login) = &mut self.login {
                    login.mechanism = mechanism.name();
                    // A guest may have tried the password of an account before.
                    login.basis = login.basis.take().filter(|basis| basis.account == account);
                }
                self.rate = self.limits.user_rate(&account, uptime());
                let user = EntityKey::User(account);
                self.is_moving = !stentor_runtime::is_local(&user);
                if !self.is_moving
                    && let Some(session) = self.key
                {
                    stentor_runtime::set_session_user(session, &user);
                }
                self.user = Some(user);
                if !self.is_moving {
                    self.watch_certificate_login(actor);
                }
            }
            ClientStreamAction::AuthenticationFailed { account, refusal } => {
                self.on_login_refused(account, &refusal)
            }
            ClientStreamAction::Register { host, request } => self.register(&host, *request, actor),
            ClientStreamAction::Closed => self.on_peer_closed(),
            ClientStreamAction::Failed(error) => {
                let condition = error.condition.name();
                let text = error.text.as_deref();
                tracing::debug!(condition, text, address = %self.address, "a stream ended with an error");
            }
        }
    }

    fn on_login_refused(&mut self, account: Option<stentor_xmpp::BareJid>, refusal: &LoginRefusal) {
        stentor_runtime::increment(RuntimeCounter::NotAuthenticated, 1);
        if let Some(unauthenticated) = &mut self.unauthenticated {
            unauthenticated.end_attempt();
            if refusal.is_guess() {
                unauthenticated.record_failure(account.as_ref(), Instant::now());
            } else if refusal.condition().follows_verification() {
                unauthenticated.record_verified_refusal();
            }
        }
        let account = account.map(|account| account.to_string()).unwrap_or_default();
        let failure = refusal.condition();
        let reason = refusal.name();
        // Operators ban addresses by the first message. An outage must not ban those who know their password.
        let message = if refusal.is_guess() {
            "authentication failed"
        } else if refusal.is_about_mechanism() {
            "refused a SASL mechanism"
        } else {
            "refused a login"
        };
        tracing::info!(%account, %failure, reason, address = %self.address, "{message}");
    }

    /// Sends the stanzas of this read to the user together.
    pub(super) fn send_batch(&mut self) {
        if self.batch.is_empty() {
            return;
        }
        let stanzas: Vec<Stanza> = std::mem::take(&mut self.batch);
        for stanza in &stanzas {
            stentor_runtime::increment(RuntimeCounter::received(stanza.kind()), 1);
        }
        if let Some(attachment) = &mut self.attachment {
            let event = attachment.receive(stanzas);
            self.send_to_user(event);
        }
    }

    /// Handles a stanza to which the stream has responded itself. It counts as received and handled, in order. The user
    /// entity numbers the response like all other stanzas.
    fn on_handled_by_stream(&mut self, response: Option<Stanza>) {
        if let Some(attachment) = &mut self.attachment {
            let event = attachment.handled_locally(response);
            self.send_to_user(event);
        }
    }

    /// Ends the stream if the password attempt in progress is now blocked. Other connections of the address may have
    /// failed since its exchange began. Without this check, each open connection would be one more guess.
    pub(super) fn end_if_blocked(&mut self) {
        if self.unauthenticated.as_ref().is_some_and(|guard| guard.is_blocked(Instant::now())) {
            self.postpone_login(PostponeReason::TooManyFailures);
        }
    }

    pub(super) fn postpone_login(&mut self, reason: PostponeReason) {
        if let Some(unauthenticated) = &mut self.unauthenticated {
            unauthenticated.end_attempt();
        }
        if let Some(stream) = &mut self.stream {
            stream.postpone_authentication(reason, &mut self.output);
        }
    }

    fn lookup_credentials(&mut self, account: stentor_xmpp::BareJid, actor: &mut Context<Self>) {
        let login_decision =
            self.unauthenticated.as_mut().map(|guard| guard.begin_attempt(&account, Instant::now()));
        let Some(LoginDecision::AllowedAfter(wait)) = login_decision else {
            self.postpone_login(PostponeReason::TooManyFailures);
            return;
        };
        if self.services.providers.has_provider(account.domain()) {
            // The stream began before a reload configured the provider. Stored passwords are invalid since then.
            self.postpone_login(PostponeReason::ServerError);
            return;
        }
        let records = self.services.runtime.login_records(&account, None);
        let records = async move {
            if wait > Duration::ZERO {
                tokio::time::sleep(wait).await;
            }
            records.await
        };
        let response = wrap_future::<_, Self>(records).map(|records, session, actor| {
            if let Ok(records) = &records {
                session.set_login_basis(account, None, records);
            }
            if let Some(stream) = &mut session.stream {
                stream.on_credentials(records.map(|records| records.credential), &mut session.output);
            }
            session.continue_stream(actor);
        });
        actor.spawn(response);
    }

    fn verify_password(&mut self, check: stentor_auth::PasswordCheck, actor: &mut Context<Self>) {
        let services = std::sync::Arc::clone(&self.services);
        let work = async move {
            let _permit = services.password_check_permits.acquire().await.ok();
            tokio::task::spawn_blocking(move || check.run()).await
        };
        let response = wrap_future::<_, Self>(work).map(|verdict, session, actor| {
            session.end_if_blocked();
            match (verdict, &mut session.stream) {
                (Ok(verdict), Some(stream)) => stream.on_password_verdict(verdict, &mut session.output),
                _ => session.postpone_login(PostponeReason::ServerError),
            }
            session.continue_stream(actor);
        });
        actor.spawn(response);
    }

    /// Continues with the remaining input, after the result for which the stream waited has arrived.
    pub(super) fn continue_stream(&mut self, actor: &mut Context<Self>) {
        self.resume_input(actor);
        // The end of a future does not cause the pump to be polled.
        self.wake();
    }

    fn enable_sm(&mut self, resume: bool, max: Option<u32>) {
        let mut random = [0; 16];
        if getrandom::fill(&mut random).is_err() {
            self.fail(stentor_xmpp::StreamCondition::InternalServerError);
            return;
        }
        let stream = StreamId(u128::from_le_bytes(random));
        if let Some(event) =
            self.attachment.as_mut().and_then(|attachment| attachment.enable(stream, resume, max))
        {
            self.send_to_user(event);
        }
    }

    fn resume(&mut self, previd: &str, h: StanzaCounter, actor: &mut Context<Self>) {
        let resumed = self.account().and_then(|account| {
            let (account, stream) = stentor_xmpp::parse_resumption_id(account, previd);
            Some((account, StreamId::parse(stream)?))
        });
        match resumed {
            Some((account, stream)) => {
                self.user = Some(EntityKey::User(account));
                self.request_session(AttachRequest::Resume(stream, h), actor);
            }
            None => {
                if let Some(stream) = &mut self.stream {
                    stentor_runtime::increment(RuntimeCounter::NotResumed, 1);
                    stream.on_resume_failed(StanzaCondition::ItemNotFound, None, &mut self.output);
                }
            }
        }
    }

    /// The client has closed its stream. Its stanzas are handled first, and it gets the last acknowledgement. Then
    /// the server's stream is closed.
    fn on_peer_closed(&mut self) {
        match self.attachment.as_ref().map(|attachment| attachment.number()) {
            Some(attachment) => {
                // The last `<a/>` follows the stanzas that the user still sends.
                self.is_closing = true;
                self.query_final_count(attachment);
                self.set_timer(stream_limits::CLOSE_TIMEOUT, token::CLOSE);
            }
            None => self.close(),
        }
    }

    /// Closes the server's stream.
    pub(super) fn close(&mut self) {
        self.detach(StreamEnd::Failed);
        if let Some(stream) = &mut self.stream {
            stream.close(&mut self.output);
            self.needs_poll = true;
            self.set_timer(stream_limits::CLOSE_TIMEOUT, token::CLOSE);
        }
    }

    /// Ends the session, because both streams are closed or one has failed.
    fn end(&mut self) {
        self.detach(StreamEnd::Failed);
        if self.phase == ConnectionPhase::Open {
            self.phase = ConnectionPhase::Flushing;
            self.set_timer(stream_limits::CLOSE_TIMEOUT, token::CLOSE);
        }
    }
}
