//! Carries out the actions of the stream's state machine.

use super::pump::uptime;
use super::{Phase, Session, token};
use crate::addresses::Attempt;
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use std::time::{Duration, Instant};
use stentor_auth::SaslFailure;
use stentor_engine::{Asking, Key, StreamId};
use stentor_runtime::{EndReason, Figure};
use stentor_stream::{Action, Deadline, Postponed, Progress, limits as stream_limits};
use stentor_xmpp::{Condition, Counter, Stanza};

impl Session {
    /// Passes `rest` to the stream, as far as that accepts it, and carries out its actions. Without a turn, the input
    /// of a client that has logged in stays where it is.
    pub(super) fn step(&mut self, rest: &mut &[u8], actor: &mut Context<Self>) {
        let serial = self.serial();
        let needs_turn = self.attachment.is_some() && !rest.is_empty();
        match self.waker.as_ref().filter(|_| needs_turn) {
            Some(waker) if !self.turn.take_for_stanzas(serial, rest.len(), waker) => {
                self.feed(&mut &[][..], actor)
            }
            _ => self.feed(rest, actor),
        }
    }

    fn feed(&mut self, rest: &mut &[u8], actor: &mut Context<Self>) {
        loop {
            if !self.batch.is_empty() && self.batch.len() >= self.room() {
                // The limit of unconfirmed stanzas is reached. The rest stays in `input` until some are confirmed.
                break;
            }
            if self.is_moving {
                break;
            }
            self.end_if_barred();
            let Some(stream) = &mut self.stream else { break };
            let progress = stream.receive(rest, &mut self.output);
            if let Some(login) = &mut self.login {
                // In the other stages, the stream waits for the client's handshake or for its end.
                login.is_answer_awaited =
                    matches!(progress, Progress::Wait) && stream.deadline() == Deadline::Negotiation;
            }
            match progress {
                Progress::Action(action) => self.act(action, rest, actor),
                Progress::More | Progress::Wait => break,
                Progress::Ended => {
                    self.end();
                    break;
                }
            }
        }
        self.send_batch();
        self.ask_what_is_handled();
    }

    fn room(&self) -> usize {
        self.attachment.as_ref().map_or(1, |attachment| attachment.room())
    }

    fn act(&mut self, action: Action, rest: &mut &[u8], actor: &mut Context<Self>) {
        self.silence.finished(uptime());
        match action {
            Action::Stanza(stanza) => self.batch.push(stanza),
            action => {
                // All other actions keep their place behind earlier stanzas.
                self.send_batch();
                self.act_alone(action, rest, actor);
            }
        }
    }

    fn act_alone(&mut self, action: Action, rest: &mut &[u8], actor: &mut Context<Self>) {
        match action {
            Action::Stanza(stanza) => self.batch.push(stanza),
            Action::Answered(answer) => self.answered(answer.map(|answer| *answer)),
            Action::AckRequest => self.acknowledgement_requested(),
            Action::Ack(h) => self.acknowledged(Counter(h)),
            Action::ClientState { is_active } => self.client_state.set_active(is_active),
            Action::Enable { resume, max } => self.enable(resume, max),
            Action::Begin { carbons, is_active } => {
                self.client_state.set_active(is_active);
                self.begin(carbons, actor);
            }
            Action::Bind { jid } => {
                self.user = Some(Key::User(jid.to_bare()));
                self.note_bound(&jid, actor);
                let resource = jid.resource().into();
                self.ask(Asking::Bind(resource), actor);
            }
            Action::Resume { previd, h } => self.resume(&previd, Counter(h), actor),
            Action::StartTls { host } => {
                // RFC 6120 5.4.3.3: bytes that arrived without TLS after `<starttls/>` are ignored.
                *rest = &[];
                self.input.clear();
                self.starting = Some(host);
            }
            Action::NeedCredentials { account } => self.look_up(account, actor),
            Action::Verify(check) => self.verify(check, actor),
            Action::AskProvider(login) => self.ask_provider(*login, actor),
            Action::NeedClient { account, id } => self.find_client(account, &id, actor),
            Action::Client(login) => self.note_client(*login, actor),
            Action::Authenticated { account, mechanism } => {
                stentor_runtime::tally(Figure::Authenticated, 1);
                tracing::info!(%account, mechanism = mechanism.name(), address = %self.address, "authenticated");
                if let Some(unauthenticated) = self.unauthenticated.take() {
                    unauthenticated.succeeded(&account, Instant::now());
                }
                self.login.iter_mut().for_each(|login| login.mechanism = mechanism.name());
                self.rate = self.limits.user_rate(&account, uptime());
                let user = Key::User(account);
                self.is_moving = !stentor_runtime::is_here(&user);
                if let Some(session) = self.key.filter(|_| !self.is_moving) {
                    stentor_runtime::belongs_to(session, &user);
                }
                self.user = Some(user);
            }
            Action::AuthenticationFailed { account, failure } => {
                stentor_runtime::tally(Figure::NotAuthenticated, 1);
                if let Some(unauthenticated) = &mut self.unauthenticated {
                    unauthenticated.end_attempt();
                    if failure == SaslFailure::NotAuthorized {
                        unauthenticated.failed(account.as_ref(), Instant::now());
                    }
                }
                let account = account.map(|account| account.to_string()).unwrap_or_default();
                tracing::info!(%account, %failure, address = %self.address, "authentication failed");
            }
            Action::Register { host, request } => self.register(&host, *request, actor),
            Action::Closed => self.closed(),
            Action::Failed(error) => {
                let (condition, text) = (error.condition.name(), error.text.as_deref());
                tracing::debug!(condition, text, address = %self.address, "a stream ended with an error");
            }
        }
    }

    /// Sends the stanzas of this read to the user together.
    pub(super) fn send_batch(&mut self) {
        if self.batch.is_empty() {
            return;
        }
        let stanzas: Vec<Stanza> = std::mem::take(&mut self.batch);
        for stanza in &stanzas {
            stentor_runtime::tally(Figure::received(stanza.kind()), 1);
        }
        if let Some(attachment) = &mut self.attachment {
            let event = attachment.receive(stanzas);
            self.tell_user(event);
        }
    }

    /// Handles a stanza that the stream has answered itself. It counts as received and handled, in its place. The
    /// user numbers its answer like all others.
    fn answered(&mut self, answer: Option<Stanza>) {
        if let Some(attachment) = &mut self.attachment {
            let event = attachment.passed(answer);
            self.tell_user(event);
        }
    }

    /// Ends the stream if the password under way may not be tried any more. Other connections of the address may have
    /// failed since its exchange began. Without this check, each open connection would be one more guess.
    pub(super) fn end_if_barred(&mut self) {
        if self.unauthenticated.as_ref().is_some_and(|one| one.is_barred(Instant::now())) {
            self.postpone(Postponed::TooManyFailures);
        }
    }

    pub(super) fn postpone(&mut self, why: Postponed) {
        if let Some(unauthenticated) = &mut self.unauthenticated {
            unauthenticated.end_attempt();
        }
        if let Some(stream) = &mut self.stream {
            stream.postpone_authentication(why, &mut self.output);
        }
    }

    fn look_up(&mut self, account: stentor_xmpp::BareJid, actor: &mut Context<Self>) {
        let attempt = self.unauthenticated.as_mut().map(|one| one.begin_attempt(&account, Instant::now()));
        let Some(Attempt::After(wait)) = attempt else { return self.postpone(Postponed::TooManyFailures) };
        if self.services.providers.has_provider(account.domain()) {
            // The stream began before a reload named the provider. Stored passwords have ended with that.
            return self.postpone(Postponed::Fault);
        }
        let found = self.services.credentials.credential(&account);
        let found = async move {
            if wait > Duration::ZERO {
                tokio::time::sleep(wait).await;
            }
            found.await
        };
        let answer = wrap_future::<_, Self>(found).map(|found, session, actor| {
            if let Some(login) = &mut session.login {
                login.found = found.as_ref().ok().map(|found| (account, found.clone()));
            }
            if let Some(stream) = &mut session.stream {
                stream.credentials(found, &mut session.output);
            }
            session.answer_given(actor);
        });
        actor.spawn(answer);
    }

    fn verify(&mut self, check: stentor_auth::PlainCheck, actor: &mut Context<Self>) {
        let services = std::sync::Arc::clone(&self.services);
        let work = async move {
            let _permit = services.checks.acquire().await.ok();
            tokio::task::spawn_blocking(move || check.run()).await
        };
        let answer = wrap_future::<_, Self>(work).map(|verdict, session, actor| {
            session.end_if_barred();
            match (verdict, &mut session.stream) {
                (Ok(verdict), Some(stream)) => stream.verified(verdict, &mut session.output),
                _ => session.postpone(Postponed::Fault),
            }
            session.answer_given(actor);
        });
        actor.spawn(answer);
    }

    /// The answer for which the stream waited has arrived. The stream continues with the remaining input.
    pub(super) fn answer_given(&mut self, actor: &mut Context<Self>) {
        self.go_on(actor);
        // The end of a future does not cause the pump to be polled.
        self.wake();
    }

    fn enable(&mut self, resume: bool, max: Option<u32>) {
        let mut random = [0; 16];
        if getrandom::fill(&mut random).is_err() {
            return self.fail(stentor_xmpp::StreamCondition::InternalServerError);
        }
        let stream = StreamId(u128::from_le_bytes(random));
        if let Some(event) = self.attachment.as_mut().and_then(|a| a.enable(stream, resume, max)) {
            self.tell_user(event);
        }
    }

    fn resume(&mut self, previd: &str, h: Counter, actor: &mut Context<Self>) {
        let resumed = self.account().and_then(|account| {
            let (account, stream) = stentor_xmpp::to_be_resumed(account, previd);
            Some((account, StreamId::parse(stream)?))
        });
        match resumed {
            Some((account, stream)) => {
                self.user = Some(Key::User(account));
                self.ask(Asking::Resume(stream, h), actor);
            }
            None => {
                if let Some(stream) = &mut self.stream {
                    stentor_runtime::tally(Figure::NotResumed, 1);
                    stream.resume_failed(Condition::ItemNotFound, None, &mut self.output);
                }
            }
        }
    }

    /// The client has closed its stream. Its stanzas are handled first, and it gets the last acknowledgement. Then
    /// the server's stream is closed.
    fn closed(&mut self) {
        match self.attachment.as_ref().map(|a| a.number()) {
            Some(attachment) => {
                // The last `<a/>` follows the stanzas that the user still sends.
                self.is_closing = true;
                self.ask_at_last(attachment);
                self.after(stream_limits::CLOSE_TIME_MAX, token::CLOSE);
            }
            None => self.close(),
        }
    }

    /// Closes the server's stream.
    pub(super) fn close(&mut self) {
        self.detach(EndReason::Closed);
        if let Some(stream) = &mut self.stream {
            stream.close(&mut self.output);
            self.is_settling = true;
            self.after(stream_limits::CLOSE_TIME_MAX, token::CLOSE);
        }
    }

    /// Both streams are closed, or one failed.
    fn end(&mut self) {
        self.detach(EndReason::Closed);
        if self.phase == Phase::Open {
            self.phase = Phase::Ending;
            self.after(stream_limits::CLOSE_TIME_MAX, token::CLOSE);
        }
    }
}
