//! A temporary private MongoDB, with two shards of one server each.

use crate::postgres::until;
use mongodb::Client;
use mongodb::bson::{Document, doc};
use mongodb::error::ErrorKind;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{LazyLock, Mutex};
use stentor_mongodb::{MongoConfig, MongoStore};
use tokio::runtime::Runtime;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib/mongodb.sh");

/// It ends, and its files are deleted, when this process ends.
pub(crate) struct MongoTestServer {
    address: String,
    password: String,
    pub(crate) directory: PathBuf,
    /// Unused databases, each with the first document of its register. Creating a new one takes a second.
    free: Mutex<Vec<(String, Document)>>,
    _child: Child,
}

static SHARED: LazyLock<Option<MongoTestServer>> = LazyLock::new(MongoTestServer::start);
static DATABASES: AtomicU32 = AtomicU32::new(0);

/// An empty store.
pub(crate) struct MongoTestDatabase {
    server: &'static MongoTestServer,
    pub(crate) name: String,
    /// `None` if no other test may have this database afterwards.
    first: Option<Document>,
}

/// A connection with all privileges, for the test itself.
pub(crate) struct MongoAdminClient {
    client: Client,
    runtime: Runtime,
}

impl MongoTestServer {
    /// One server for all tests of this process. Panics if MongoDB is missing.
    pub(crate) fn shared() -> &'static Self {
        SHARED.as_ref().expect("MongoDB does not start; if it is missing, run ./scripts/install-test-tools")
    }

    fn start() -> Option<Self> {
        let directory = tempfile::tempdir().unwrap().keep();
        write_certificates(&directory);
        let mut command = Command::new(SCRIPT);
        let mut child = command
            .env("STENTOR_NO_INSTALL", "1")
            .arg("light")
            .arg(&directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut url = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut url).unwrap();
        let parts =
            url.strip_prefix("mongodb://stentor:").and_then(|rest| rest.split_once('/')?.0.split_once('@'));
        let Some((password, address)) = parts else {
            child.wait().unwrap();
            let _ = std::fs::remove_dir_all(&directory);
            return None;
        };
        Some(Self {
            address: address.into(),
            password: password.into(),
            directory,
            free: Mutex::default(),
            _child: child,
        })
    }

    pub(crate) fn database(&'static self) -> MongoTestDatabase {
        let administrator = self.router();
        let free = self.free.lock().unwrap().pop();
        let Some((name, first)) = free else {
            let mut database = self.own_database();
            MongoStore::open(&database.config()).unwrap();
            database.first = administrator.find(&database.name, "register").pop();
            return database;
        };
        administrator.run(&name, doc! { "delete": "rows", "deletes": [{ "q": {}, "limit": 0 }] });
        administrator.run(&name, doc! { "update": "register", "updates": [{ "q": {}, "u": &first }] });
        MongoTestDatabase { server: self, name, first: Some(first) }
    }

    /// A database without collections, which the test may change as it likes.
    pub(crate) fn own_database(&'static self) -> MongoTestDatabase {
        MongoTestDatabase {
            server: self,
            name: format!("test{}", DATABASES.fetch_add(1, Ordering::Relaxed)),
            first: None,
        }
    }

    fn file(&self, name: &str) -> String {
        std::fs::read_to_string(self.directory.join(name)).unwrap()
    }

    pub(crate) fn router(&self) -> MongoAdminClient {
        MongoAdminClient::new(&format!("mongodb://admin:{}@{}/admin", self.file("key"), self.address))
    }

    /// The server of each shard.
    pub(crate) fn shards(&self) -> [MongoAdminClient; 2] {
        ["a.port", "b.port"].map(|port| {
            let key = self.file("key");
            let port = self.file(port);
            MongoAdminClient::new(&format!(
                "mongodb://__system:{key}@127.0.0.1:{port}/local?directConnection=true"
            ))
        })
    }
}

/// The router's certificate is valid for 127.0.0.1.
fn write_certificates(directory: &Path) {
    let ca_key = rcgen::KeyPair::generate().unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let mut ca = rcgen::CertificateParams::default();
    ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    ca.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    std::fs::write(directory.join("authority.pem"), ca.self_signed(&ca_key).unwrap().pem()).unwrap();
    let router = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let router = router.signed_by(&key, &rcgen::Issuer::new(ca, ca_key)).unwrap();
    std::fs::write(directory.join("router.pem"), router.pem() + &key.serialize_pem()).unwrap();
}

impl MongoTestDatabase {
    pub(crate) fn address(&self) -> &str {
        &self.server.address
    }

    pub(crate) fn config(&self) -> MongoConfig {
        let url = format!("mongodb://stentor@{}/{}?authSource=stentor", self.address(), self.name);
        MongoConfig { passwords: vec![self.server.password.clone()], is_tls: false, ..MongoConfig::new(url) }
    }
}

impl Drop for MongoTestDatabase {
    fn drop(&mut self) {
        if let Some(first) = self.first.take()
            && !std::thread::panicking()
        {
            self.server.free.lock().unwrap().push((self.name.clone(), first));
        }
    }
}

impl MongoAdminClient {
    fn new(url: &str) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        Self { client: runtime.block_on(Client::with_uri_str(url)).unwrap(), runtime }
    }

    pub(crate) fn run(&self, database: &str, command: Document) -> Document {
        let response = self
            .runtime
            .block_on(async { self.client.database(database).run_command(command).await })
            .unwrap();
        assert!(!response.contains_key("writeErrors"), "{response}");
        response
    }

    /// Runs a `moveRange` command. A shard moves one range at a time, and the tests beside this one move ranges
    /// whenever they create a database. So it retries until it is this range's turn.
    pub(crate) fn move_range(&self, command: &Document) {
        let admin = self.client.database("admin");
        until("the range has moved", || {
            let Err(error) = self.runtime.block_on(async { admin.run_command(command.clone()).await }) else {
                return true;
            };
            let is_busy = matches!(&*error.kind, ErrorKind::Command(refusal) if refusal.code_name == "ConflictingOperationInProgress");
            assert!(is_busy, "{error}");
            false
        });
    }

    /// The first thousand documents of a collection.
    pub(crate) fn find(&self, database: &str, collection: &str) -> Vec<Document> {
        let response =
            self.run(database, doc! { "find": collection, "batchSize": 1_000, "singleBatch": true });
        let found = response.get_document("cursor").unwrap().get_array("firstBatch").unwrap();
        found.iter().map(|document| document.as_document().unwrap().clone()).collect()
    }
}
