//! The driver, on a thread of its own. Callers begin any number of calls, and then block until these complete.
//!
//! The driver's futures must not be dropped halfway. So a call that times out keeps running, and only its result is
//! discarded.

use crate::config::MongoConfig;
use crate::error::{MongoCallError, MongoRetry};
use crate::limits::{COMMAND_TIMEOUT, CONNECT_TIMEOUT, CONNECTIONS_MAX, HEARTBEAT_INTERVAL, KILL_TIMEOUT};
use crate::routers::MongosRouters;
use futures_util::StreamExt;
use mongodb::bson::{Document, RawDocumentBuf, Timestamp, doc};
use mongodb::options::{ClientOptions, ServerAddress, Tls, TlsOptions};
use mongodb::{Client, ClientSession, Database};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};
use stentor_store::OutageLogger;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// The connections to all routers or servers.
pub(crate) struct MongoConnection {
    database: Database,
    driver: DriverThread,
    pub(crate) routers: Arc<MongosRouters>,
    watching: Once,
    /// The database's time of the last commit or routing table that this server has seen.
    newest: Mutex<Timestamp>,
    is_open: AtomicBool,
    pub(crate) outage: Arc<OutageLogger>,
    /// Counts the commands of lanes and readers.
    pub(crate) statements: Arc<AtomicU64>,
}

/// The thread of the driver. It ends when this is dropped.
struct DriverThread {
    runtime: Handle,
    _end: oneshot::Sender<()>,
}

/// A call that is in flight.
#[must_use]
pub(crate) struct PendingCall<T> {
    result: Receiver<Result<T, MongoCallError>>,
    deadline: Instant,
}

/// The state that a read sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadIsolation {
    /// All acknowledged writes, document by document. A primary that was replaced without noticing cannot return less
    /// than this server has seen.
    Committed,
    /// The state at this time.
    Snapshot(Timestamp),
    /// The present state of one document, as a majority confirms now. This costs a write.
    Confirmed,
}

/// The result of a read.
pub(crate) struct FindResult {
    pub(crate) documents: Vec<RawDocumentBuf>,
    /// A cluster time at which all data that the read could see existed.
    pub(crate) time: Timestamp,
}

/// The write concern of every write: it is in the journal of a majority.
pub(crate) fn write_concern() -> Document {
    doc! { "w": "majority", "j": true }
}

/// A time as `maxTimeMS`.
pub(crate) fn milliseconds(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

impl MongoConnection {
    /// Connects and logs in. Waits for an unreachable database as long as [`MongoConfig::retry_timeout`].
    pub(crate) fn open(config: &MongoConfig) -> Result<Self, MongoCallError> {
        let mut passwords = config.passwords.iter().cloned();
        let mut opened = Self::open_with(config, passwords.next());
        while let (Err(MongoCallError::Denied(_)), Some(password)) = (&opened, passwords.next()) {
            opened = Self::open_with(config, Some(password));
        }
        opened
    }

    fn open_with(config: &MongoConfig, password: Option<String>) -> Result<Self, MongoCallError> {
        let driver = DriverThread::start().map_err(|error| MongoCallError::Permanent(error.to_string()))?;
        let (database, hosts) = driver.spawn(COMMAND_TIMEOUT, database(config.clone(), password)).wait()?;
        let connection = Self {
            database,
            driver,
            routers: Arc::new(MongosRouters::new(hosts)),
            watching: Once::new(),
            newest: Mutex::new(Timestamp { time: 0, increment: 1 }),
            is_open: AtomicBool::new(false),
            outage: Arc::default(),
            statements: Arc::default(),
        };
        MongoRetry::new(&connection, config.retry_timeout)
            .run(|| connection.admin(doc! { "ping": 1 }, COMMAND_TIMEOUT).wait())?;
        Ok(connection)
    }

    /// From now on, routers that do not reach the shards are avoided. The hosts must be routers.
    pub(crate) fn watch_routers(&self) {
        let watch = || Arc::clone(&self.routers).watch(self.database.clone());
        self.watching.call_once(|| drop(self.driver.runtime.spawn(watch())));
    }

    /// From now on, a refused login is tried again.
    pub(crate) fn set_open(&self) {
        self.is_open.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    pub(crate) fn database(&self) -> &Database {
        &self.database
    }

    /// Later reads of this server see everything up to this time.
    pub(crate) fn advance_time(&self, time: Option<Timestamp>) {
        let mut newest = self.newest.lock();
        *newest = time.map_or(*newest, |time| time.max(*newest));
    }

    pub(crate) fn count_commands(&self, commands: usize) {
        self.statements.fetch_add(commands as u64, Ordering::Relaxed);
    }

    /// Starts work on the driver's thread, with `time` as its timeout.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        time: Duration,
        work: impl Future<Output = Result<T, MongoCallError>> + Send + 'static,
    ) -> PendingCall<T> {
        self.driver.spawn(time, work)
    }

    /// Sends a command that writes to the store's database.
    pub(crate) fn write(&self, mut command: Document, time: Duration) -> PendingCall<Document> {
        command.insert("writeConcern", write_concern());
        self.command(self.database.clone(), command, time)
    }

    /// Sends a command to the database `admin`.
    pub(crate) fn admin(&self, command: Document, time: Duration) -> PendingCall<Document> {
        self.command(self.database.client().database("admin"), command, time)
    }

    fn command(&self, database: Database, mut command: Document, time: Duration) -> PendingCall<Document> {
        command.insert("maxTimeMS", milliseconds(time));
        let choice = self.routers.selection_criteria();
        self.spawn(time, async move {
            MongoCallError::check(database.run_command(command).selection_criteria(choice).await?)
        })
    }

    /// Sends a `find` to the store's database, and reads all its documents.
    pub(crate) fn find(
        &self,
        mut command: Document,
        read_isolation: ReadIsolation,
        time: Duration,
    ) -> PendingCall<FindResult> {
        let concern = match read_isolation {
            ReadIsolation::Committed => doc! { "level": "majority", "afterClusterTime": *self.newest.lock() },
            ReadIsolation::Snapshot(at) => doc! { "level": "snapshot", "atClusterTime": at },
            ReadIsolation::Confirmed => doc! { "level": "linearizable" },
        };
        command.insert("readConcern", concern);
        self.find_in(self.database.clone(), command, time)
    }

    /// The documents of a collection in which MongoDB describes its shards.
    pub(crate) fn read_config_collection(
        &self,
        collection: &str,
        filter: Document,
        time: Duration,
    ) -> Result<Vec<RawDocumentBuf>, MongoCallError> {
        let command = doc! { "find": collection, "filter": filter };
        Ok(self.find_in(self.database.client().database("config"), command, time).wait()?.documents)
    }

    fn find_in(&self, database: Database, mut command: Document, time: Duration) -> PendingCall<FindResult> {
        command.insert("maxTimeMS", milliseconds(time));
        let choice = self.routers.selection_criteria();
        self.spawn(time, async move {
            let mut batches = database.run_cursor_command(command).selection_criteria(choice).batch().await?;
            let mut find_result =
                FindResult { documents: Vec::new(), time: Timestamp { time: 0, increment: 0 } };
            while let Some(batch) = batches.next().await.transpose()? {
                find_result.time =
                    find_result.time.max(batch.as_raw_document().get_timestamp("operationTime")?);
                for document in batch.doc_slices()? {
                    find_result.documents.extend(document?.as_document().map(ToOwned::to_owned));
                }
            }
            Ok(find_result)
        })
    }

    /// A session for transactions.
    pub(crate) fn session(&self) -> Result<ClientSession, MongoCallError> {
        let client = self.database.client().clone();
        self.spawn(
            COMMAND_TIMEOUT,
            async move { Ok(client.start_session().causal_consistency(false).await?) },
        )
        .wait()
    }

    /// Ends the transactions of these sessions. They would keep their documents locked for a minute, even after their
    /// client has died.
    pub(crate) fn kill_sessions(&self, sessions: Vec<Document>) -> PendingCall<Document> {
        let admin = self.database.client().database("admin");
        let choice = self.routers.selection_criteria();
        self.spawn(KILL_TIMEOUT, async move {
            Ok(admin.run_command(doc! { "killSessions": sessions }).selection_criteria(choice).await?)
        })
    }
}

/// Creates the client. Returns the URL's database and its hosts.
async fn database(
    config: MongoConfig,
    password: Option<String>,
) -> Result<(Database, Vec<ServerAddress>), MongoCallError> {
    let mut options = ClientOptions::parse(&*config.url).await?;
    if let (Some(credential), Some(password)) = (&mut options.credential, password) {
        credential.password = Some(password);
    }
    // Without a file, the driver would trust a list of its own.
    let ca_file = config.ca_file.or_else(|| openssl_probe::probe().cert_file);
    options.tls = Some(match config.is_tls {
        true => Tls::Enabled(TlsOptions::builder().ca_file_path(ca_file).build()),
        false => Tls::Disabled,
    });
    options.app_name = Some("stentor".to_owned());
    options.connect_timeout = Some(CONNECT_TIMEOUT);
    options.server_selection_timeout = Some(CONNECT_TIMEOUT);
    options.heartbeat_freq = Some(HEARTBEAT_INTERVAL);
    options.max_pool_size = Some(CONNECTIONS_MAX);
    options.max_idle_time = Some(Duration::from_secs(300));
    let hosts = options.hosts.clone();
    let database = Client::with_options(options)?.default_database();
    Ok((
        database.ok_or_else(|| {
            MongoCallError::Permanent("the URL specifies no database; add its name as the path".to_owned())
        })?,
        hosts,
    ))
}

impl DriverThread {
    fn start() -> std::io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (end, ended) = oneshot::channel();
        std::thread::Builder::new().name("store-mongodb".to_owned()).spawn(move || {
            let _ = runtime.block_on(ended);
            runtime.shutdown_background();
        })?;
        Ok(Self { runtime: handle, _end: end })
    }

    fn spawn<T: Send + 'static>(
        &self,
        time: Duration,
        work: impl Future<Output = Result<T, MongoCallError>> + Send + 'static,
    ) -> PendingCall<T> {
        let (done, result) = sync_channel(1);
        self.runtime.spawn(async move { drop(done.send(work.await)) });
        PendingCall { result, deadline: Instant::now() + time }
    }
}

impl<T> PendingCall<T> {
    /// Blocks until the result is available, or the call times out.
    pub(crate) fn wait(self) -> Result<T, MongoCallError> {
        let result = self.result_within(self.deadline.saturating_duration_since(Instant::now()));
        result.unwrap_or_else(|| Err(MongoCallError::Transient("the request timed out".to_owned())))
    }

    /// The result, if it arrives within `time`.
    pub(crate) fn result_within(&self, time: Duration) -> Option<Result<T, MongoCallError>> {
        self.result.recv_timeout(time).ok()
    }
}
