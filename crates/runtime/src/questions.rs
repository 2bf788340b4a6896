//! Questions to arbiters, and to other members themselves instead of their entities. The content of questions and
//! answers between members is not read here.

use crate::asks::Asker;
use crate::limits::{MEMBER_ANSWER_TIME, MEMBER_QUESTIONS_MAX};
use crate::local::{self, Local};
use crate::router::Router;
use crate::start::{Administration, Shared};
use actix::{Handler, Message, MessageResult};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use stentor_cluster::arbiter::{Driver, ToMember};
use stentor_engine::{Ask, Key, MemberId, Slot, Table};
use stentor_xmpp::BareJid;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// Answers a question of another member. The answer is empty if there is none.
type Answer = Box<dyn Fn(Administration, Bytes) -> Answered + Send + Sync>;
type Answered = Pin<Box<dyn Future<Output = Bytes> + Send>>;

/// The function that answers, and the number of answers under way.
pub(crate) struct Answering {
    answer: OnceLock<Answer>,
    under_way: Arc<Semaphore>,
}

impl Answering {
    pub(crate) fn new() -> Self {
        Self { answer: OnceLock::new(), under_way: Arc::new(Semaphore::new(MEMBER_QUESTIONS_MAX)) }
    }
}

/// Asks for the users whose entities are on this arbiter: the first `limit` after `after`.
#[derive(Message)]
#[rtype(result = "Vec<BareJid>")]
pub(crate) struct Users {
    after: Option<Key>,
    limit: usize,
}

/// The names of the members, each with its future answer. The answer fails if its sender is dropped.
type Asked = Vec<(Box<str>, oneshot::Receiver<Bytes>)>;

/// A question to every other member that has slots.
#[derive(Message)]
#[rtype(result = "Asked")]
pub(crate) struct AskMembers(Bytes);

impl Handler<Users> for Router {
    type Result = MessageResult<Users>;

    fn handle(&mut self, Users { after, limit }: Users, _: &mut Self::Context) -> Self::Result {
        let page = |local: &mut Local| {
            let behind = local.entities.page(after.as_ref(), usize::MAX);
            let users = behind.filter(|key| matches!(key, Key::User(_)));
            users.take(limit).map(|key| key.jid().clone()).collect()
        };
        MessageResult(local::with(page).unwrap_or_default())
    }
}

impl Handler<AskMembers> for Router {
    type Result = MessageResult<AskMembers>;

    fn handle(&mut self, AskMembers(question): AskMembers, _: &mut Self::Context) -> Self::Result {
        MessageResult(local::with(|local| local.ask_members(&question)).unwrap_or_default())
    }
}

impl Local {
    fn ask_members(&mut self, question: &Bytes) -> Asked {
        let (table, me) = (Arc::clone(self.state.table()), self.shared.member);
        // A member without slots has no entities, and may have no link. If it were asked, an unreachable one would
        // spoil the whole answer.
        let has_slots = |member: MemberId| table.slots_of(member).next().is_some();
        let others = table.members().iter().filter(|(member, _)| **member != me && has_slots(**member));
        let asked = others
            .map(|(member, entry)| (entry.info.name.clone(), self.ask_member(*member, question.clone())));
        let asked: Asked = asked.collect();
        self.flush();
        asked
    }

    fn ask_member(&mut self, member: MemberId, question: Bytes) -> oneshot::Receiver<Bytes> {
        let (answer, answered) = oneshot::channel();
        self.decide().ask_member(member, Asker::Member(answer), question);
        answered
    }

    /// Handles a question of another member. It always gets an answer, if only an empty one.
    pub(crate) fn asked(&mut self, member: MemberId, ask: Ask, question: Bytes) {
        if self.answer_relayed(member, ask, &question) {
            return;
        }
        let shared = Arc::clone(&self.shared);
        let permit = Arc::clone(&shared.answering.under_way).try_acquire_owned();
        let (Some(answer), Ok(permit)) = (shared.answering.answer.get(), permit) else {
            return self.to_member(member, ToMember::Answer(ask, Bytes::new()));
        };
        let answer = answer(Administration { shared: Arc::clone(&shared) }, question);
        answer_later(member, ask, permit, answer);
    }
}

/// Sends an answer to another member when it is ready, and then returns the permit.
pub(crate) fn answer_later(
    member: MemberId,
    ask: Ask,
    permit: OwnedSemaphorePermit,
    answer: impl Future<Output = Bytes> + 'static,
) {
    tokio::task::spawn_local(async move {
        let answer = answer.await;
        drop(permit);
        local::with(|local| {
            local.to_member(member, ToMember::Answer(ask, answer));
            local.flush();
        });
    });
}

impl Shared {
    /// Runs `work` on an arbiter, and returns its result. `None` if the arbiter has ended.
    pub(crate) async fn on_arbiter<R: Send + 'static>(
        &self,
        arbiter: u16,
        work: impl FnOnce(&mut Local) -> R + Send + 'static,
    ) -> Option<R> {
        let (answer, answered) = oneshot::channel();
        self.place_on(arbiter.into(), move || drop(answer.send(local::with(work))));
        answered.await.ok().flatten()
    }

    /// Sets the function that answers questions of other members. Until then all answers are empty.
    pub fn answer_by(&self, answer: impl Fn(Administration, Bytes) -> Answered + Send + Sync + 'static) {
        // Only the first call counts.
        let _ = self.answering.answer.set(Box::new(answer));
    }
}

impl Administration {
    /// Users whose entities are loaded at this member, in the order of their addresses: at most `limit` after
    /// `after`. If there are fewer, the list is complete. It contains all users who have a session and live here.
    pub async fn loaded(&self, after: Option<BareJid>, limit: usize) -> Vec<BareJid> {
        let after = after.map(Key::User);
        let mut users = Vec::new();
        for router in &self.shared.routers {
            users.extend(router.0.send(Users { after: after.clone(), limit }).await.unwrap_or_default());
        }
        users.sort();
        users.truncate(limit);
        users
    }

    /// Those of these users whose entities are loaded at this member.
    pub async fn loaded_among(&self, users: &[BareJid]) -> BTreeSet<BareJid> {
        let keys: Arc<[Key]> = users.iter().cloned().map(Key::User).collect();
        let mut found = BTreeSet::new();
        for arbiter in 0..self.shared.arbiters() {
            let keys = Arc::clone(&keys);
            let loaded = self.shared.on_arbiter(arbiter, move |local| {
                let loaded = keys.iter().filter(|key| local.entities.contains_key(*key));
                loaded.map(|key| key.jid().clone()).collect::<Vec<_>>()
            });
            found.extend(loaded.await.unwrap_or_default());
        }
        found
    }

    /// Those of these users whose slots other members own, by member.
    pub async fn by_other_member(&self, users: &[BareJid]) -> BTreeMap<MemberId, Vec<BareJid>> {
        let mut shares = BTreeMap::<_, Vec<_>>::new();
        let Some(table) = self.table().await else { return shares };
        for user in users {
            let owner = table.owner(Key::User(user.clone()).slot()).member;
            if let Some(member) = owner.filter(|member| *member != self.shared.member) {
                shares.entry(member).or_default().push(user.clone());
            }
        }
        shares
    }

    /// True if this member owns the slot of this name. Work that one member does for all uses this to choose it. While
    /// a slot moves, two members or none may believe that they own it.
    pub async fn is_in_charge_of(&self, name: &str) -> bool {
        self.table()
            .await
            .is_some_and(|table| table.owner(Slot::of(b's', name)).member == Some(self.shared.member))
    }

    async fn table(&self) -> Option<Arc<Table>> {
        self.shared.on_arbiter(0, |local| Arc::clone(local.state.table())).await
    }

    /// Asks each of these members a question of its own. Returns the answers in order, as [`Self::ask_members`] does.
    pub async fn ask_each(&self, questions: Vec<(MemberId, Bytes)>) -> Vec<Option<Bytes>> {
        let count = questions.len();
        let asked = self.shared.on_arbiter(0, |local| {
            let asked = questions.into_iter().map(|(member, question)| local.ask_member(member, question));
            let asked: Vec<_> = asked.collect();
            local.flush();
            asked
        });
        let mut answers = answers(asked.await.unwrap_or_default()).await;
        answers.resize(count, None);
        answers
    }

    /// Asks every other member that has slots. Returns their names and answers. The answer is `None` if it is empty
    /// or did not arrive.
    pub async fn ask_members(&self, question: Bytes) -> Vec<(Box<str>, Option<Bytes>)> {
        let Some(router) = self.shared.routers.first() else { return Vec::new() };
        let asked = router.0.send(AskMembers(question)).await.unwrap_or_default();
        let (names, asked): (Vec<_>, Vec<_>) = asked.into_iter().unzip();
        names.into_iter().zip(answers(asked).await).collect()
    }
}

/// Waits for the answers of members, all within one time limit.
async fn answers(asked: Vec<oneshot::Receiver<Bytes>>) -> Vec<Option<Bytes>> {
    let (mut answers, end) = (Vec::new(), tokio::time::Instant::now() + MEMBER_ANSWER_TIME);
    for answered in asked {
        let answer = tokio::time::timeout_at(end, answered).await.ok().and_then(Result::ok);
        answers.push(answer.filter(|answer| !answer.is_empty()));
    }
    answers
}
