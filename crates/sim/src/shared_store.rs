//! The store that members share. It answers questions to the register, commits batches in lanes, and reads rows. It
//! may be slow, or out of reach.

use crate::context::{ProcessId, SimContext, SimEvent, ToProcess};
use crate::member_event::{MemberEvent, SimStoreQuery};
use crate::network::SimStoreState;
use stentor_cluster::RegisterRequestKind;
use stentor_engine::{RegistryRequest, RegistryResponse, WriteBatch};
use stentor_store::{ClusterRegister, LaneId};

/// How long a question to the register waits if the store cannot be reached.
const REGISTER_TIMEOUT: u64 = 2_000;
/// The longest pause before a writer or reader tries again.
const RETRY_DELAY_MAX: u64 = 500;

/// A request to the store.
#[derive(Debug)]
pub(crate) enum ToStore {
    Register(RegistryRequest),
    Commit(LaneId, WriteBatch),
    Read(SimStoreQuery),
}

impl SimContext {
    /// The random delay to or from the store.
    fn store_delay(&mut self) -> u64 {
        let most = match self.network.store {
            SimStoreState::Slow(most) => most,
            SimStoreState::Up | SimStoreState::Failing => self.plan.commit_time_max,
        };
        self.random.below(most + 1)
    }

    /// Sends a request from this process to the store.
    pub(crate) fn send_to_store(&mut self, what: ToStore) {
        let delay = self.store_delay();
        self.queue.after(delay, SimEvent::Store(self.current_process, what));
    }

    fn reply(&mut self, to: ProcessId, what: ToProcess) {
        let delay = self.store_delay();
        self.queue.after(delay, SimEvent::Process(to, what));
    }

    /// The store handles a request.
    pub(crate) fn handle_store_request(&mut self, from: ProcessId, what: ToStore) {
        let is_apart = self.network.without_store.contains(&from.index);
        let fails = is_apart || self.network.store == SimStoreState::Failing;
        // The answer is lost, but the request may be carried out.
        let is_done = !fails || !is_apart && self.random.chance(400);
        match what {
            ToStore::Register(request) => {
                let question = RegisterRequestKind::from(&request);
                let reply = if is_done { self.request_register(&request) } else { None };
                match reply.filter(|_| !fails) {
                    Some(reply) => self.reply(from, ToProcess::Reply(question, reply)),
                    None => {
                        let delay = if is_apart { REGISTER_TIMEOUT } else { 5 };
                        let reply = RegistryResponse::Failed("the store is away".to_owned());
                        let what = ToProcess::Reply(question, reply);
                        self.queue.after(delay, SimEvent::Process(from, what));
                    }
                }
            }
            ToStore::Commit(lane, batch) => {
                if is_done {
                    let refused = self.commit_in(lane, &batch);
                    if !fails {
                        return self.reply(from, ToProcess::Member(MemberEvent::Rejected(refused)));
                    }
                    self.coverage.unknown_batches += 1;
                }
                self.retry_store_request(from, ToStore::Commit(lane, batch));
            }
            ToStore::Read(asked) if fails => self.retry_store_request(from, ToStore::Read(asked)),
            ToStore::Read(SimStoreQuery { key, epoch, token, queries }) => {
                // A reader of the embedded store may or may not see batches that are not on disk yet.
                let sees_all = self.is_shared() || self.random.chance(500);
                let state = if sees_all { self.disk.applied() } else { self.disk.durable() };
                let rows: Vec<_> = queries.iter().map(|query| state.query(&key, query)).collect();
                self.trace(|| format!("{} asks {token:?}: {queries:?} {rows:?}", key.jid()));
                self.reply(from, ToProcess::Member(MemberEvent::Rows(key, epoch, token, rows)));
            }
        }
    }

    /// Repeats a request to the store after a pause, if its process still runs.
    fn retry_store_request(&mut self, from: ProcessId, what: ToStore) {
        if self.network.is_alive(from) {
            let delay = self.random.between(50, RETRY_DELAY_MAX);
            self.queue.after(delay, SimEvent::Store(from, what));
        }
    }

    fn request_register(&mut self, request: &RegistryRequest) -> Option<RegistryResponse> {
        let reply = self.disk.request(request);
        if let RegistryRequest::Change(change) = request {
            self.trace(|| {
                format!(
                    "change {} removes {:?}, moves {}: {reply:?}",
                    change.base_version,
                    change.removed,
                    change.moves.len()
                )
            });
            if let RegistryResponse::Changed { .. } = reply {
                self.coverage.taken_over += change.removed.len() as u64;
                self.coverage.moved += change.moves.len() as u64;
            }
        }
        Some(reply)
    }

    fn commit_in(
        &mut self,
        lane: LaneId,
        batch: &WriteBatch,
    ) -> Vec<(stentor_engine::EntityKey, stentor_engine::CommitError)> {
        let is_repeated = self.history.is_duplicate(lane, batch.number);
        let refused = self.disk.write_in_lane(lane, batch.clone());
        self.disk.sync();
        self.trace(|| format!("{lane:?} commits {}, again {is_repeated}: {refused:?}", batch.number));
        if !is_repeated {
            self.history.on_lane_commit(lane, batch, &refused, &mut self.coverage);
        }
        refused
    }
}
