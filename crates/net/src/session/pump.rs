//! The session's one loop: read, step, flush.

use super::{ConnectionPhase, Session};
use crate::limits::{
    LINGER_BYTES_MAX, OUTPUT_BYTES_MAX, OUTPUT_HIGH_WATER_BYTES, READ_BYTES, READS_MAX,
    SPARE_OUTPUT_BYTES_MAX, UNREPORTED_BYTES_MAX, UNREPORTED_MAX,
};
use actix::fut::ActorFuture;
use actix::{ActorContext, Context};
use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{self, Poll};
use std::time::{Duration, Instant};
use stentor_engine::FromSession;
use stentor_stream::ConnectionKind;
use tokio::io::ReadBuf;

/// The session's loop. It runs as long as the actor.
pub(super) struct SessionPump;

thread_local! {
    /// The input buffer for all sockets of this arbiter. Bytes that a stream does not accept at once are copied.
    static BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BYTES].into());
    /// An empty output buffer that a session of this arbiter has given back. So idle sessions have none, and busy ones
    /// need not grow a new one for each write.
    static SPARE_OUTPUT: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// The time on a clock that only goes forward. It is the same on all arbiters, because sessions move.
pub(super) fn uptime() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed()
}

impl ActorFuture<Session> for SessionPump {
    type Output = ();

    fn poll(
        self: Pin<&mut Self>,
        session: &mut Session,
        actor: &mut Context<Session>,
        context: &mut task::Context<'_>,
    ) -> Poll<()> {
        if !session.waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
            session.waker = Some(context.waker().clone());
        }
        if session.unauthenticated.as_ref().is_some_and(|guard| guard.eviction().poll(context).is_ready()) {
            session.phase = ConnectionPhase::Closed;
        } else if session.phase == ConnectionPhase::Aborting {
            // If there is no room to write it, the client only sees the end of the connection.
            let _ = session.transport.poll_shutdown(context);
            session.phase = ConnectionPhase::Closed;
        } else if session.try_admission(context) {
            session.run(actor, context);
            session.update_login_progress();
        }
        if session.phase == ConnectionPhase::Closed {
            actor.stop();
            return Poll::Ready(());
        }
        Poll::Pending
    }
}

impl Session {
    fn run(&mut self, actor: &mut Context<Self>, context: &mut task::Context<'_>) {
        match self.poll_tls(context) {
            Poll::Pending => return,
            Poll::Ready(false) => {
                self.on_connection_lost();
                return;
            }
            Poll::Ready(true) => {}
        }
        if self.needs_poll || (!self.input.is_empty() && self.is_ready()) {
            self.needs_poll = false;
            self.resume_input(actor);
        }
        let mut reads = 0;
        // True if the socket was read until it was empty, so that it wakes the pump when there is more.
        let mut is_read_empty = false;
        while self.is_reading() && reads < READS_MAX && !is_read_empty {
            reads += 1;
            is_read_empty = !self.read(actor, context);
            match self.poll_tls(context) {
                Poll::Pending => return,
                Poll::Ready(false) => {
                    self.on_connection_lost();
                    return;
                }
                Poll::Ready(true) => {}
            }
        }
        self.check_websocket();
        let was_ready = self.is_ready();
        if self.can_defer_output() {
            self.flush_previous_output(context);
        } else {
            self.maybe_request_ack();
            self.write(context);
        }
        if self.is_moving && self.output.is_empty() {
            self.move_to_user();
            return;
        }
        // If reads are left over, or writing has made room for more, nothing else would wake the pump. Remaining
        // input continues only in the second case, because it may also wait for a response.
        let has_more_work = if self.input.is_empty() { !is_read_empty } else { !was_ready };
        if has_more_work && self.is_open_and_ready() {
            context.waker().wake_by_ref();
        }
    }

    fn is_reading(&self) -> bool {
        self.input.is_empty() && self.is_open_and_ready()
    }

    fn is_open_and_ready(&self) -> bool {
        let is_open = self.phase == ConnectionPhase::Open && !self.is_eof && !self.is_websocket_closed();
        is_open && !self.needs_poll && self.is_ready()
    }

    /// Drives the TLS handshake, if there is one. Returns false if it failed.
    fn poll_tls(&mut self, context: &mut task::Context<'_>) -> Poll<bool> {
        if self.transport.tls().is_some() {
            return Poll::Ready(true);
        }
        // The output without TLS, which ends with `<proceed/>`, is written before the handshake begins.
        if let Some(host) = self.pending_tls.take() {
            self.write(context);
            if !self.output.is_empty() {
                self.pending_tls = Some(host);
                return Poll::Pending;
            }
            let handshake = self.services.certificates.starttls(&host);
            self.transport.start_tls(handshake.config());
            self.handshake = Some(Box::new(handshake));
            self.set_handshake_timer();
        }
        match self.transport.poll_handshake(context) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(Ok(())) => {}
            Poll::Ready(Err(error)) => {
                tracing::debug!(address = %self.address, %error, "a TLS handshake failed; closed the \
                    connection. No action is needed unless a user cannot connect: then check the \
                    certificates with `stentor check`");
                return Poll::Ready(false);
            }
        }
        if let (Some(connection), Some(handshake)) = (self.transport.tls(), self.handshake.take()) {
            let info = handshake.info(connection);
            match &mut self.stream {
                Some(stream) => stream.tls_established(info),
                None => self.stream = Some(super::new_stream(&self.services, ConnectionKind::Tls(info))),
            }
        }
        Poll::Ready(true)
    }

    /// True if the session can accept more input.
    fn is_ready(&self) -> bool {
        let has_room = self.attachment.as_ref().is_none_or(|attachment| attachment.remaining_capacity() > 0);
        let is_stopped = self.is_throttled || self.is_moving || self.attaching_since.is_some();
        let is_stopped =
            is_stopped || self.congested_audience.is_some() || self.ticket.is_waiting(self.serial());
        has_room && !is_stopped && self.output.len() - self.written < OUTPUT_HIGH_WATER_BYTES
    }

    /// True if the session does not read because of the server. Then the client's silence proves nothing.
    pub(super) fn is_blocked_by_server(&self) -> bool {
        let is_full = self.attachment.as_ref().is_some_and(|attachment| attachment.remaining_capacity() == 0);
        let is_waiting = is_full || !self.input.is_empty() || self.attaching_since.is_some();
        let is_waiting = is_waiting || self.congested_audience.is_some();
        is_waiting && self.output.len() - self.written < OUTPUT_HIGH_WATER_BYTES
    }

    /// Reads once. Returns false if there is no input at this time.
    fn read(&mut self, actor: &mut Context<Self>, context: &mut task::Context<'_>) -> bool {
        BUFFER.with_borrow_mut(|bytes| {
            let mut buffer = ReadBuf::new(bytes);
            match self.transport.poll_read(context, &mut buffer) {
                Poll::Pending => return false,
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => {}
                // A client that has closed its stream may end its half of the connection, and still read.
                Poll::Ready(Ok(())) if self.is_closing => {
                    self.is_eof = true;
                    return false;
                }
                // The input ended without the end of the stream, or with an error. So the connection is lost.
                Poll::Ready(_) => {
                    self.on_connection_lost();
                    return false;
                }
            }
            self.record_input();
            self.limit_rate(buffer.filled().len());
            let mut rest = match &mut self.websocket {
                None => buffer.filled(),
                Some(websocket) => {
                    let text = websocket.read(buffer.filled_mut(), &mut self.output);
                    buffer.filled().get(..text).unwrap_or_default()
                }
            };
            self.step(&mut rest, actor);
            self.input.extend_from_slice(rest);
            true
        })
    }

    /// Passes the remaining input of an earlier read to the stream.
    pub(super) fn resume_input(&mut self, actor: &mut Context<Self>) {
        let input = std::mem::take(&mut self.input);
        let mut rest = &*input;
        self.step(&mut rest, actor);
        self.input = rest.to_vec();
    }

    fn limit_rate(&mut self, bytes: usize) {
        let Some(rate) = &mut self.rate else { return };
        let wait = rate.consume(bytes, uptime());
        if !wait.is_zero() {
            self.is_throttled = true;
            self.set_timer(wait, super::token::RATE);
        }
    }

    /// Writes the output, in as few system calls and TLS records as possible.
    fn write(&mut self, context: &mut task::Context<'_>) {
        self.close_websocket();
        while self.written < self.output.len() {
            let rest = self.output.get(self.written..).unwrap_or_default();
            match self.transport.poll_write(context, rest) {
                Poll::Ready(Ok(written)) if written > 0 => self.written += written,
                Poll::Ready(_) => {
                    self.on_connection_lost();
                    return;
                }
                Poll::Pending => {
                    self.enforce_output_limit();
                    return;
                }
            }
        }
        self.written = 0;
        self.resent_bytes = 0;
        self.client_state.on_flushed();
        self.release_output();
        match self.transport.poll_flush(context) {
            Poll::Ready(Ok(())) => self.on_flushed(),
            Poll::Ready(Err(_)) => {
                self.on_connection_lost();
                return;
            }
            Poll::Pending => return,
        }
        if self.phase == ConnectionPhase::Flushing && self.transport.poll_shutdown(context).is_ready() {
            self.phase = ConnectionPhase::Lingering;
        }
        if self.phase == ConnectionPhase::Lingering {
            self.linger(context);
        }
    }

    /// Takes the arbiter's spare buffer, if the session has none. An inactive client's output may wait for long, so it
    /// gets only the room that it needs.
    pub(super) fn borrow_output(&mut self) {
        if self.output.capacity() == 0 && self.client_state.is_active() {
            self.output = SPARE_OUTPUT.take();
        }
    }

    /// Empties the output. The larger of its buffer and the spare one becomes the spare one.
    fn release_output(&mut self) {
        let mut output = std::mem::take(&mut self.output);
        output.clear();
        if (1..=SPARE_OUTPUT_BYTES_MAX).contains(&output.capacity()) {
            SPARE_OUTPUT.set(std::cmp::max_by_key(output, SPARE_OUTPUT.take(), Vec::capacity));
        }
    }

    /// Removes written bytes from the output. If the client still does not read, its connection is closed, and it can
    /// resume.
    fn enforce_output_limit(&mut self) {
        if self.written >= OUTPUT_HIGH_WATER_BYTES {
            self.output.drain(..self.written);
            self.written = 0;
        }
        if self.output.len() - self.written > OUTPUT_BYTES_MAX + self.resent_bytes {
            tracing::warn!(
                address = %self.address,
                "a client is not reading its data; closed its connection. No action is needed: it gets \
                 its messages when it reconnects"
            );
            self.on_connection_lost();
        }
    }

    /// Reads and ignores input until the client closes the connection, too.
    fn linger(&mut self, context: &mut task::Context<'_>) {
        BUFFER.with_borrow_mut(|bytes| {
            for _ in 0..READS_MAX {
                let mut buffer = ReadBuf::new(bytes);
                match self.transport.poll_read(context, &mut buffer) {
                    Poll::Pending => return,
                    Poll::Ready(Ok(())) if !buffer.filled().is_empty() => {
                        self.lingered_bytes += buffer.filled().len();
                    }
                    Poll::Ready(_) => self.phase = ConnectionPhase::Closed,
                }
                if self.phase == ConnectionPhase::Closed || self.lingered_bytes > LINGER_BYTES_MAX {
                    self.phase = ConnectionPhase::Closed;
                    return;
                }
            }
            context.waker().wake_by_ref();
        });
    }

    fn on_flushed(&mut self) {
        if self.outbound - self.reported < UNREPORTED_MAX && self.unreported_bytes < UNREPORTED_BYTES_MAX {
            return;
        }
        self.reported = self.outbound;
        self.unreported_bytes = 0;
        if let Some(attachment) = self.attachment.as_ref().map(|attached| attached.number()) {
            self.send_to_user(FromSession::Flushed { attachment, outbound: self.outbound });
        }
    }
}
