//! Requests of clients that arrive at one member, but can only be answered by another. These are BOSH requests,
//! because a BOSH session stays at the member where it began. They are sent as questions between members, and may
//! take as long as the client waits.

use crate::asks::Asker;
use crate::limits::RELAYED_TIME;
use crate::local::{self, Local};
use crate::questions::answer_later;
use crate::router::Router;
use crate::start::{Administration, Shared};
use actix::{Handler, Message, MessageResult};
use bytes::Bytes;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use stentor_cluster::arbiter::{Driver, ToMember};
use stentor_engine::{Ask, MemberId};
use tokio::sync::{Semaphore, oneshot};

/// The first byte of such a question. All others are JSON, which has no NUL.
const MARK: u8 = 0;

/// Answers a request that another member has sent on.
pub type AnswerRelayed = Box<dyn Fn(Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send>> + Send + Sync>;

/// The function that answers, and the number of requests under way, in both directions.
pub(crate) struct Relayed {
    answer: OnceLock<AnswerRelayed>,
    under_way: Arc<Semaphore>,
}

impl Relayed {
    pub(crate) fn new() -> Self {
        Self { answer: OnceLock::new(), under_way: Arc::new(Semaphore::new(0)) }
    }
}

/// Why there is no answer to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotRelayed {
    /// The member was removed.
    Gone,
    /// Too many requests are under way. It may be sent again.
    Busy,
}

/// Sends a request to a member. The result is `None` if that is not possible.
#[derive(Message)]
#[rtype(result = "Option<oneshot::Receiver<Bytes>>")]
pub(crate) struct Relay(MemberId, Bytes);

impl Handler<Relay> for Router {
    type Result = MessageResult<Relay>;

    fn handle(&mut self, Relay(member, question): Relay, _: &mut Self::Context) -> Self::Result {
        MessageResult(local::with(|local| local.relay(member, question)).flatten())
    }
}

impl Local {
    fn relay(&mut self, member: MemberId, question: Bytes) -> Option<oneshot::Receiver<Bytes>> {
        if !self.state.table().members().contains_key(&member) {
            return None;
        }
        let (answer, answered) = oneshot::channel();
        self.decide().ask_member(member, Asker::Member(answer), question);
        self.flush();
        Some(answered)
    }

    /// Answers a question if it is such a request. Returns false for other questions. If too many are under way, the
    /// answer is empty.
    pub(crate) fn answer_relayed(&mut self, member: MemberId, ask: Ask, question: &Bytes) -> bool {
        if question.first() != Some(&MARK) {
            return false;
        }
        let shared = Arc::clone(&self.shared);
        let permit = Arc::clone(&shared.relayed.under_way).try_acquire_owned();
        let (Some(answer), Ok(permit)) = (shared.relayed.answer.get(), permit) else {
            self.to_member(member, ToMember::Answer(ask, Bytes::new()));
            return true;
        };
        answer_later(member, ask, permit, answer(question.slice(1..)));
        true
    }
}

impl Shared {
    /// Sets the function that answers requests from other members. Until then there are no answers. At most
    /// `under_way_max` requests are under way, in both directions together.
    pub fn answer_relayed_by(&self, answer: AnswerRelayed, under_way_max: usize) {
        // Only the first call counts.
        if self.relayed.answer.set(answer).is_ok() {
            // Each waits as a question, and must not take the place of another.
            self.asks.add_room(under_way_max);
            self.relayed.under_way.add_permits(under_way_max);
        }
    }
}

impl Administration {
    /// This member.
    pub fn member(&self) -> MemberId {
        self.shared.member
    }

    /// Sends a request to the member that can answer it.
    ///
    /// # Errors
    /// There is no answer.
    pub async fn relay(&self, member: MemberId, request: &[u8]) -> Result<Bytes, NotRelayed> {
        let _permit = self.shared.relayed.under_way.try_acquire().map_err(|_| NotRelayed::Busy)?;
        let router = self.shared.routers.first().ok_or(NotRelayed::Gone)?;
        let question = [&[MARK], request].concat().into();
        let asked = router.0.send(Relay(member, question)).await;
        let answered = asked.ok().flatten().ok_or(NotRelayed::Gone)?;
        match tokio::time::timeout(RELAYED_TIME, answered).await {
            Ok(Ok(answer)) if answer.is_empty() => Err(NotRelayed::Busy),
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) => Err(NotRelayed::Gone),
            Err(_) => Err(NotRelayed::Busy),
        }
    }
}
