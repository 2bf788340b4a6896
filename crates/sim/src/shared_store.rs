//! The store that members share. It serves requests to the registry, commits batches in lanes, and reads rows. It
//! may be slow or unreachable.

use crate::context::{ProcessId, SimContext, SimEvent, ToProcess};
use crate::member_event::{ClusterMemberEvent, SimStoreQuery};
use crate::network::SimStoreState;
use stentor_cluster::RegisterRequestKind;
use stentor_engine::{RegistryRequest, RegistryResponse, WriteBatch};
use stentor_store::{ClusterRegister, LaneId};

/// How long a request to the registry waits if the store cannot be reached.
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
    pub(crate) fn send_to_store(&mut self, request: ToStore) {
        let delay = self.store_delay();
        self.queue.after(delay, SimEvent::Store(self.current_process, request));
    }

    fn reply(&mut self, to: ProcessId, event: ToProcess) {
        let delay = self.store_delay();
        self.queue.after(delay, SimEvent::Process(to, event));
    }

    /// The store handles a request.
    pub(crate) fn handle_store_request(&mut self, from: ProcessId, request: ToStore) {
        let is_partitioned = self.network.without_store.contains(&from.index);
        let fails = is_partitioned || self.network.store == SimStoreState::Failing;
        // The response is lost, but the request may be executed.
        let is_done = !fails || !is_partitioned && self.random.chance(400);
        match request {
            ToStore::Register(request) => {
                let kind = RegisterRequestKind::from(&request);
                let reply = if is_done { self.request_register(&request) } else { None };
                let reply = if fails { None } else { reply };
                match reply {
                    Some(reply) => self.reply(from, ToProcess::Reply(kind, reply)),
                    None => {
                        let delay = if is_partitioned { REGISTER_TIMEOUT } else { 5 };
                        let reply = RegistryResponse::Failed("the store is away".to_owned());
                        let event = ToProcess::Reply(kind, reply);
                        self.queue.after(delay, SimEvent::Process(from, event));
                    }
                }
            }
            ToStore::Commit(lane, batch) => {
                if is_done {
                    let refused = self.commit_in(lane, &batch);
                    if !fails {
                        self.reply(from, ToProcess::Member(ClusterMemberEvent::Rejected(refused)));
                        return;
                    }
                    self.coverage.unknown_batches += 1;
                }
                self.retry_store_request(from, ToStore::Commit(lane, batch));
            }
            ToStore::Read(query) if fails => self.retry_store_request(from, ToStore::Read(query)),
            ToStore::Read(SimStoreQuery { key, epoch, token, queries }) => {
                // A reader of the embedded store may or may not see batches that are not on disk yet.
                let sees_all = self.is_shared() || self.random.chance(500);
                let state = if sees_all { self.disk.applied() } else { self.disk.durable() };
                let rows: Vec<_> = queries.iter().map(|query| state.query(&key, query)).collect();
                self.trace(|| format!("{} asks {token:?}: {queries:?} {rows:?}", key.jid()));
                self.reply(from, ToProcess::Member(ClusterMemberEvent::Rows(key, epoch, token, rows)));
            }
        }
    }

    /// Retries a request to the store after a pause, if its process still runs.
    fn retry_store_request(&mut self, from: ProcessId, request: ToStore) {
        if self.network.is_alive(from) {
            let delay = self.random.between(50, RETRY_DELAY_MAX);
            self.queue.after(delay, SimEvent::Store(from, request));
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
        let is_duplicate = self.history.is_duplicate(lane, batch.number);
        let refused = self.disk.write_in_lane(lane, batch.clone());
        self.disk.sync();
        self.trace(|| format!("{lane:?} commits {}, again {is_duplicate}: {refused:?}", batch.number));
        if !is_duplicate {
            self.history.on_lane_commit(lane, batch, &refused, &mut self.coverage);
        }
        refused
    }
}
