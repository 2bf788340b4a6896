//! Stanzas that a peer or a component sends: they are routed in order, and acknowledged when they are handled
//! (XEP-0198 4). [`InboundQueue`] makes the decisions, and this module executes them.

use super::incoming::entropy;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use std::time::Duration;
use stentor_engine::CommandReply;
use stentor_runtime::{InboundQueue, LogThrottle, RuntimeHandle};
use stentor_xmpp::{Jid, Stanza};
use tokio::time::{Instant, sleep_until};

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_net::federation::arriving";

pub(super) struct InboundStanzas {
    runtime: RuntimeHandle,
    incoming: InboundQueue,
    /// The start of the clock of `incoming`.
    started_at: Instant,
    replies: FuturesUnordered<BoxFuture<'static, (u64, Option<CommandReply>)>>,
    /// The peer only counts the stanzas after this number.
    counted_from: u64,
    /// True if the peer counts its stanzas.
    is_counted: bool,
    /// True if the peer has requested an acknowledgement, and the last one did not include all its stanzas.
    is_ack_requested: bool,
    /// Throttles the log of malformed stanzas.
    dropped_log: LogThrottle,
}

impl InboundStanzas {
    pub(super) fn new(runtime_handle: &RuntimeHandle) -> Self {
        let mut name = [0; 8];
        entropy()(&mut name);
        Self {
            runtime: runtime_handle.clone(),
            incoming: InboundQueue::new(u64::from_le_bytes(name)),
            started_at: Instant::now(),
            replies: FuturesUnordered::new(),
            counted_from: 0,
            is_counted: false,
            is_ack_requested: false,
            dropped_log: LogThrottle::default(),
        }
    }

    pub(super) fn push(&mut self, stanza: Stanza) {
        self.runtime.receive_remote_stanza(&mut self.incoming, stanza);
        self.dispatch();
    }

    fn now(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn dispatch(&mut self) {
        if self.incoming.is_empty() {
            // Earlier attempts may never get a reply.
            self.replies.clear();
        }
        let now = self.now();
        for dispatch in
            self.incoming.dispatch(now, |from, audience| self.runtime.admit(from.bare(), audience))
        {
            self.replies.extend(self.runtime.dispatch(dispatch).map(FutureExt::boxed));
        }
    }

    /// Counts a malformed stanza from the peer with this domain. The error for it goes to the peer on a stream that we
    /// opened.
    pub(super) fn on_malformed(&mut self, domain: &str, response: Option<Box<Stanza>>) {
        self.log_malformed(domain, response.as_deref());
        if let Some(response) = response {
            self.runtime.send_remote(*response);
        }
        self.incoming.skip();
    }

    /// Tells the operator of a malformed stanza, since its author may never see the error. Only a stanza that gets an
    /// error `response` has a known sender.
    pub(super) fn log_malformed(&mut self, domain: &str, response: Option<&Stanza>) {
        if let Some(more) = self.dropped_log.check(std::time::Instant::now()) {
            let from = response.and_then(Stanza::to).map(Jid::as_str);
            tracing::warn!(
                target: LOG_TARGET, domain, from, more,
                "dropped a stanza from another server or a component: it is malformed or has an invalid \
                 address. If this continues, tell the sender's administrator"
            );
        }
    }

    /// The peer starts to count its stanzas here. Earlier stanzas are not counted, even if they are handled later.
    pub(super) fn on_sm_enabled(&mut self) {
        self.counted_from = self.incoming.received();
        self.is_counted = true;
    }

    /// True if the peer counts its stanzas, and retransmits the unacknowledged ones.
    pub(super) fn is_counted(&self) -> bool {
        self.is_counted
    }

    /// Handles the peer's request for an acknowledgement. Returns the count at once, because some servers close a
    /// stream on which they have to wait.
    pub(super) fn on_ack_request(&mut self) -> u32 {
        self.is_ack_requested = !self.is_empty();
        self.handled().saturating_sub(self.counted_from) as u32
    }

    /// Waits for the next reply of a recipient, or the next retry. If the peer has requested an acknowledgement,
    /// returns the new count as soon as all stanzas are handled, so that the peer need not request it again. Dropping
    /// the future loses nothing.
    pub(super) async fn next_ack(&mut self) -> Option<u32> {
        let Some(due) = self.incoming.next_deadline() else { return std::future::pending().await };
        tokio::select! {
            biased;
            Some((number, reply)) = self.replies.next() => {
                self.incoming.on_reply(self.now(), number, reply.as_ref());
            }
            () = sleep_until(self.started_at + Duration::from_millis(due)) => {}
        }
        self.dispatch();
        (self.is_ack_requested && self.is_empty()).then(|| self.on_ack_request())
    }

    /// Waits until all stanzas are handled.
    pub(super) async fn drain(&mut self) {
        while !self.is_empty() {
            self.next_ack().await;
        }
    }

    /// Handles the remaining stanzas in a background task, after the connection has ended.
    pub(super) fn drain_in_background(mut self) {
        if !self.is_empty() {
            tokio::task::spawn_local(async move { self.drain().await });
        }
    }

    pub(super) fn handled(&self) -> u64 {
        self.incoming.handled()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.incoming.is_empty()
    }

    /// True if too many stanzas wait, so that nothing more should be read.
    pub(super) fn is_full(&self) -> bool {
        self.incoming.is_full()
    }
}
