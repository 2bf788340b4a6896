//! The runtime's reaction to the results of writes.

use bytes::Bytes;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};
use stentor_engine::{
    CommandReply, CommitError, EntityCommand, EntityKey, LogId, QueryResult, StoreQuery, WriteBatch,
};
use stentor_entities::KINDS;
use stentor_entity_core::{ArchiveRetention, HostProfile, Hosts, UserLimits, VirtualHost};
use stentor_runtime::limits::{ENTITY_IDLE_TIMEOUT, VACANT_MAX};
use stentor_runtime::{ClusterMembership, KeyDeriver, Runtime};
use stentor_store::{
    MemoryBackend, OwnedRow, RejectedOwner, RowOwner, Store, StoreBackend, StoreError, StoreFailure,
    StoreReader, StoredRow,
};
use stentor_xmpp::BareJid;

/// A disk that fails at the commit with this number, and at every later one.
struct FailingBackend {
    inner: MemoryBackend,
    commits: u32,
    fails_at: u32,
}

impl StoreBackend for FailingBackend {
    fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner> {
        self.commits += 1;
        if self.commits < self.fails_at {
            return self.inner.commit(batch);
        }
        let refuse = |owner: &EntityKey| (owner.clone(), CommitError::Store("EIO".to_owned()));
        batch.sets.iter().map(|set| refuse(&set.owner)).collect()
    }

    fn reader(&self) -> Box<dyn StoreReader> {
        self.inner.reader()
    }

    fn failure(&self) -> Option<StoreFailure> {
        (self.commits >= self.fails_at).then(|| StoreFailure::Broken("EIO".to_owned()))
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), StoreError> {
        self.inner.restore(rows)
    }
}

async fn runtime(fails_at: u32) -> Runtime {
    runtime_with(
        Box::new(FailingBackend { inner: MemoryBackend::new(), commits: 0, fails_at }),
        ArchiveRetention::Off,
    )
    .await
}

async fn runtime_with(backend: Box<dyn StoreBackend>, archive: ArchiveRetention) -> Runtime {
    let host = VirtualHost::new("a.example", HostProfile { archive, ..HostProfile::default() });
    let hosts = Arc::new(Hosts::new(&KINDS, vec![host], UserLimits::default(), "0", 0));
    let store = Store::from_backend(backend);
    let store = store.expect("the threads start");
    let key_deriver: KeyDeriver = Arc::new(|_| None);
    Runtime::start(3, ClusterMembership::standalone(), hosts, store, key_deriver).await.expect("it starts")
}

fn user(name: &str) -> EntityKey {
    EntityKey::User(BareJid::parse(&format!("{name}@a.example")).expect("a JID"))
}

fn create() -> EntityCommand {
    EntityCommand::CreateAccount(Bytes::from_static(b"{\"v\":1}"))
}

#[actix_rt::test]
async fn account_exists_once_it_is_stored() {
    let runtime = runtime(u32::MAX).await;
    let handle = runtime.handle();
    assert_eq!(handle.request(user("alice"), create()).await, Some(CommandReply::Done));
    assert_eq!(handle.request(user("alice"), create()).await, Some(CommandReply::Exists));
    assert_eq!(handle.request(user("bob"), EntityCommand::ListSessions).await, Some(CommandReply::NotFound));
    assert_eq!(handle.request(user("alice"), EntityCommand::RemoveAccount).await, Some(CommandReply::Done));
    assert_eq!(handle.request(user("alice"), EntityCommand::Describe).await, Some(CommandReply::NotFound));
    runtime.stop().await;
}

#[actix_rt::test]
async fn failed_store_confirms_nothing_and_is_reported() {
    let runtime = runtime(2).await;
    let handle = runtime.handle();
    assert_eq!(handle.request(user("alice"), create()).await, Some(CommandReply::Done));
    let refused = handle.request(user("bob"), create());
    tokio::pin!(refused);
    // The reply may be that the command failed, but never that it succeeded. The failure of the store is reported in
    // any case.
    let why = tokio::select! {
        reply = &mut refused => {
            assert_eq!(reply, Some(CommandReply::Failed));
            runtime.store_failed().await
        }
        why = runtime.store_failed() => why,
    };
    assert_eq!(why, StoreFailure::Broken("EIO".to_owned()));
}

/// A log entry of a user who was sending a message when the process ended.
const IN_FLIGHT: &str = "<log:entry xmlns:log='urn:stentor:log:1' xmlns='jabber:client' v='1' at='1' way='out'>\
    <message from='alice@a.example/x' to='bob@a.example' type='chat'><body>hi</body></message></log:entry>";

#[actix_rt::test]
async fn unsent_message_is_delivered_after_a_restart() {
    let row = |name: &str, row: StoredRow| OwnedRow { owner: RowOwner::from(&user(name)), row };
    let account = |name: &str| {
        let collection = "account".into();
        let key = "credentials".into();
        row(name, StoredRow::Record { collection, key, version: 1, value: Bytes::from_static(b"{\"v\":1}") })
    };
    let entry = StoredRow::Entry { id: LogId(7), contact: None, value: IN_FLIGHT.into() };
    let mut backend = MemoryBackend::new();
    let rows =
        vec![account("alice"), row("alice", entry), row("alice", StoredRow::Tail(LogId(7))), account("bob")];
    backend.restore(rows).expect("an empty store takes rows");
    let runtime = runtime_with(Box::new(backend), ArchiveRetention::Off).await;
    let handle = runtime.handle();
    // A user replies after it has handled earlier events. Bob's message may still be in flight to him.
    let delivered = Some(CommandReply::Account { contacts: 0, waiting: 1 });
    while handle.request(user("bob"), EntityCommand::Describe).await != delivered {
        tokio::task::yield_now().await;
    }
    runtime.stop().await;
}

/// A message that was delivered long ago.
const OLD: &str = "<log:entry xmlns:log='urn:stentor:log:1' xmlns='jabber:client' v='1' at='1' way='in' archive='1' \
    to='any'><message from='bob@a.example/x' to='alice@a.example' type='chat'><body>hi</body></message></log:entry>";

/// The rows of an account whose only message has this id. Nothing waits, and nothing has to be sent.
fn idle(name: &str, id: LogId) -> Vec<OwnedRow> {
    let record = |collection: &str, key: &str, value: String| StoredRow::Record {
        collection: collection.into(),
        key: key.into(),
        version: 1,
        value: value.into(),
    };
    let rows = [
        record("account", "credentials", "{\"v\":1}".to_owned()),
        record("log", "open", format!("{{\"v\":1,\"runs\":[[{},{}]]}}", id.0 + 1, LogId::END.0)),
        record("log", "quiet", "{\"v\":1}".to_owned()),
        StoredRow::Entry { id, contact: Some("bob@a.example".into()), value: OLD.into() },
        StoredRow::Tail(id),
    ];
    rows.map(|row| OwnedRow { owner: RowOwner::from(&user(name)), row }).into()
}

/// The setting changes between the starts. The accounts with newer messages are never loaded, however many there are.
#[actix_rt::test]
async fn only_accounts_with_old_messages_are_loaded() {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as u64;
    let days_ago = |days: u64| LogId((now - days * 86_400_000) << LogId::SERIAL_BITS);
    for others in [10, 1_000] {
        let mut backend = MemoryBackend::new();
        let others = (0..others).flat_map(|number| idle(&format!("user{number}"), days_ago(2)));
        let rows = others.chain(idle("alice", days_ago(40))).chain(idle("bob", days_ago(20)));
        backend.restore(rows.collect()).expect("an empty store takes rows");
        let reader = backend.reader();
        for (days, due) in [(30, "alice"), (10, "bob")] {
            let runtime = runtime_with(Box::new(backend.clone()), ArchiveRetention::Days(days)).await;
            // The steps of the job `retention`.
            let day = (now / 86_400_000) as u32 - days;
            let list = stentor_store::OwnerList::Before { domain: "a.example".into(), day };
            for entry in runtime.handle().index_entries(list, None, 9).await.expect("the list") {
                let key = EntityKey::from_parts(entry.owner.kind, &entry.owner.address).expect("a key");
                runtime.handle().request(key, EntityCommand::Expire).await;
            }
            let all = [StoreQuery::LogAfter { after: LogId(0), limit: 9 }];
            assert_eq!(reader.query(&user(due), &all), [QueryResult::Log(Vec::new())]);
            assert_eq!(runtime.handle().loaded_users(None, 9).await, [user(due).jid().clone()]);
            runtime.stop().await;
        }
    }
}

#[actix_rt::test]
async fn loaded_users_are_listed_in_order() {
    let runtime = runtime(u32::MAX).await;
    let handle = runtime.handle();
    let mut expected = Vec::new();
    for n in 0..30 {
        let user = user(&format!("user{n}"));
        assert_eq!(handle.request(user.clone(), create()).await, Some(CommandReply::Done));
        expected.push(user.jid().clone());
    }
    expected.sort();
    let mut found = Vec::new();
    let mut after = None;
    loop {
        let page = handle.loaded_users(after, 7).await;
        let is_last = page.len() < 7;
        after = page.last().cloned();
        found.extend(page);
        if is_last {
            break;
        }
    }
    assert_eq!(found, expected);
    assert_eq!(handle.request_all_members(Bytes::new()).await, [], "there are no others");
    runtime.stop().await;
}

/// Requests for names without an account must not keep users loaded. Both their time and their number are limited.
#[actix_rt::test]
async fn missing_users_do_not_stay_loaded() {
    let runtime = runtime(u32::MAX).await;
    let handle = runtime.handle();
    assert_eq!(handle.request(user("alice"), create()).await, Some(CommandReply::Done));
    for n in 0..4 * VACANT_MAX {
        let reply = handle.request(user(&n.to_string()), EntityCommand::ListSessions).await;
        assert_eq!(reply, Some(CommandReply::NotFound));
    }
    let (entities, ..) = handle.count().await;
    assert!(entities <= 1 + 3 * VACANT_MAX, "{entities} users are loaded");
    // A user that was unloaded at once can be loaded again.
    assert_eq!(handle.request(user("0"), create()).await, Some(CommandReply::Done));
    let begun = Instant::now();
    while handle.count().await.0 > 2 {
        assert!(begun.elapsed() < ENTITY_IDLE_TIMEOUT / 2, "they stay");
        tokio::task::yield_now().await;
    }
    runtime.stop().await;
}
