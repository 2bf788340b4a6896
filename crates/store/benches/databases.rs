//! Compares the CPU time that PostgreSQL and MongoDB spend on an entry, each on three nodes.
//! `scripts/test.d/store-costs` runs it, and it prints the costs by batch size. It fails if MongoDB is too
//! expensive, or if one shard does most of the work.
//!
//! Each entry of a batch has another owner, 305 bytes and a contact. Every second one comes with a record. Batches
//! follow each other without a pause. What the databases spend while they are idle is subtracted.

use mongodb::bson::doc;
use std::error::Error;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, Collection, EntityKey, Epoch, LogAppend, LogId, Precondition,
    RegistryRequest, RegistryResponse, RoutingTableChange, Slot, StoreWrite, WriteBatch, WriteSet,
};
use stentor_mongodb::{MongoConfig, MongoStore};
use stentor_store::postgres::{PostgresConfig, PostgresStore};
use stentor_store::{LaneId, SharedStore, StoreBackend};
use stentor_xmpp::BareJid;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib");
const OWNERS: usize = 4_096;
/// The rows of the table: the entries in a batch, and the batches in a round.
const ROWS: [(usize, usize); 3] = [(256, 32), (16, 100), (1, 150)];
/// The databases take turns, so that both meet the same disturbances.
const ROUNDS: usize = 3;
/// The maximum ratio of MongoDB's cost to PostgreSQL's, in full batches.
const RATIO_MAX: f64 = 11.0;
/// The unit of the times in `/proc/PID/stat`.
const TICK: Duration = Duration::from_millis(10);

type BenchResult<T> = Result<T, Box<dyn Error>>;

/// The nodes of both databases. They end when this is dropped.
struct DatabaseNodes {
    folder: tempfile::TempDir,
    postgres: Vec<Child>,
}

/// A member that writes to one database.
struct BenchWriter {
    register: Box<dyn SharedStore>,
    member: ClusterMemberId,
    backend: Box<dyn StoreBackend>,
    /// All processes of the database have their working directory or their files in it.
    folder: PathBuf,
    /// Seconds of CPU time in an idle second.
    idle: f64,
    epoch: u64,
    batches: u64,
    entries: usize,
}

fn main() -> BenchResult<()> {
    let folder = tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o755)).tempdir()?;
    let mut nodes = DatabaseNodes { folder, postgres: Vec::new() };
    let postgres = nodes.start_postgres()?;
    let mongodb = nodes.start_mongodb()?;
    let mongo = MongoStore::open(&MongoConfig { is_tls: false, ..MongoConfig::new(&mongodb) })?;
    let mut writers = [
        BenchWriter::new(
            Box::new(PostgresStore::open(&PostgresConfig::new(postgres))?),
            nodes.folder.path().join("postgres"),
        )?,
        BenchWriter::new(Box::new(mongo), nodes.folder.path().join("mongodb"))?,
    ];
    println!("| entries in a batch | PostgreSQL, µs | MongoDB, µs | ratio |\n|---|---:|---:|---:|");
    let mut ratios = Vec::new();
    for (size, batches) in ROWS {
        ratios.push(compare(&mut writers, &size.to_string(), |writer| writer.measure(size, batches))?);
    }
    compare(&mut writers, "256, each the first of its owner on this member", |writer| {
        writer.move_slots()?;
        writer.measure(256, OWNERS / 256)
    })?;
    let shares = shares(&mongodb)?;
    println!("\nThe shards have {shares:.1?} % of the documents.");
    if shares.len() != 2 || !shares.iter().all(|share| (40.0..=60.0).contains(share)) {
        return Err("each of two shards must take 40 to 60 % of the writes".into());
    }
    match ratios.first() {
        Some(ratio) if *ratio <= RATIO_MAX => Ok(()),
        _ => Err(format!("in full batches, MongoDB may cost {RATIO_MAX} times as much as PostgreSQL").into()),
    }
}

/// Prints a row with the median of each database, and returns their ratio.
fn compare(
    writers: &mut [BenchWriter; 2],
    label: &str,
    measure: impl Fn(&mut BenchWriter) -> BenchResult<f64>,
) -> BenchResult<f64> {
    let mut rounds = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (writer, rounds) in writers.iter_mut().zip(&mut rounds) {
            rounds.push(measure(writer)?);
        }
    }
    let [postgres, mongodb] = rounds.map(|mut rounds| {
        rounds.sort_by(f64::total_cmp);
        rounds.get(ROUNDS / 2).copied().unwrap_or_default() * 1e6
    });
    println!("| {label} | {postgres:.0} | {mongodb:.0} | {:.1} |", mongodb / postgres);
    Ok(mongodb / postgres)
}

/// The percentage of the documents on each shard.
fn shares(url: &str) -> BenchResult<Vec<f64>> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let database = mongodb::Client::with_uri_str(url).await?.database("stentor");
        let count =
            doc! { "aggregate": "rows", "pipeline": [{ "$collStats": { "count": {} } }], "cursor": {} };
        let response = database.run_command(count).await?;
        let shards = response.get_document("cursor")?.get_array("firstBatch")?.iter();
        let counts: Vec<f64> =
            shards.filter_map(|shard| shard.as_document()?.get("count")?.to_string().parse().ok()).collect();
        Ok(counts.iter().map(|count| 100.0 * count / counts.iter().sum::<f64>()).collect())
    })
}

impl DatabaseNodes {
    /// A primary and two standbys. Returns the URL of the primary.
    fn start_postgres(&mut self) -> BenchResult<String> {
        let [primary, second, third] =
            ["1", "2", "3"].map(|node| self.folder.path().join("postgres").join(node));
        let url = self.run_postgres("start", &[&primary])?;
        self.run_postgres("follow", &[&second, &primary])?;
        self.run_postgres("follow", &[&third, &primary])?;
        let settings =
            ["ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'", "SELECT pg_reload_conf()"];
        let psql = Command::new("psql")
            .args([&url, "-Xq"])
            .args(settings.iter().flat_map(|sql| ["-c", sql]))
            .output()?;
        if psql.status.success() { Ok(url) } else { Err(String::from_utf8_lossy(&psql.stderr).into()) }
    }

    fn run_postgres(&mut self, how: &str, folders: &[&Path]) -> BenchResult<String> {
        let mut command = Command::new(format!("{SCRIPTS}/postgres.sh"));
        let mut child =
            command.arg(how).args(folders).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let url = BufReader::new(child.stdout.take().ok_or("no output")?).lines().next();
        self.postgres.push(child);
        Ok(url.ok_or("PostgreSQL does not start")??)
    }

    fn start_mongodb(&self) -> BenchResult<String> {
        let started = self.mongodb("start").stderr(Stdio::inherit()).output()?;
        let url = String::from_utf8(started.stdout)?.trim_end().to_owned();
        if started.status.success() && self.mongodb("ready").status()?.success() {
            Ok(url)
        } else {
            Err("MongoDB does not start".into())
        }
    }

    fn mongodb(&self, verb: &str) -> Command {
        let mut command = Command::new(format!("{SCRIPTS}/mongodb.sh"));
        command.arg(verb).arg(self.folder.path().join("mongodb"));
        command
    }
}

impl Drop for DatabaseNodes {
    fn drop(&mut self) {
        let _ = self.mongodb("stop").status();
        // Waiting closes the script's input, which ends its server.
        for child in self.postgres.iter_mut().rev() {
            drop(child.wait());
        }
    }
}

impl BenchWriter {
    #[expect(clippy::disallowed_methods, reason = "it measures an idle time")]
    fn new(mut register: Box<dyn SharedStore>, folder: PathBuf) -> BenchResult<Self> {
        let address = "127.0.0.1:1".parse()?;
        let info = ClusterMemberInfo {
            name: "a".into(),
            link: address,
            gossip: address,
            weight: 1,
            wire_versions: (1, 1),
            settings_digest: 0,
            levels: Default::default(),
        };
        let RegistryResponse::Joined { member, .. } = register.request(&RegistryRequest::Join(info)) else {
            return Err("the member cannot join".into());
        };
        let backend = register.backend(LaneId { member, lane: 0 })?;
        let mut writer =
            Self { register, member, backend, folder, idle: 0.0, epoch: 0, batches: 0, entries: 0 };
        writer.move_slots()?;
        // Every owner gets its first entry and its record.
        writer.measure(256, 2 * OWNERS / 256)?;
        let before = writer.cpu_time()?;
        let time = Duration::from_secs(5);
        std::thread::sleep(time);
        writer.idle = (writer.cpu_time()? - before) / time.as_secs_f64();
        Ok(writer)
    }

    /// Gives all slots to the member in their next epoch.
    fn move_slots(&mut self) -> BenchResult<()> {
        self.epoch += 1;
        let moves = Slot::all().map(|slot| (slot, self.member)).collect();
        match self.register.request(&RegistryRequest::Change(RoutingTableChange {
            base_version: self.epoch,
            moves,
            ..RoutingTableChange::default()
        })) {
            RegistryResponse::Changed { .. } => Ok(()),
            reply => Err(format!("the slots do not move: {reply:?}").into()),
        }
    }

    /// The seconds of CPU time for an entry.
    fn measure(&mut self, size: usize, batches: usize) -> BenchResult<f64> {
        let before = self.cpu_time()?;
        let began = Instant::now();
        for _ in 0..batches {
            self.batches += 1;
            let batch = WriteBatch {
                number: self.batches,
                sets: (0..size).map(|_| self.next_set()).collect::<BenchResult<_>>()?,
            };
            if let Some((_, error)) = self.backend.commit(&batch).pop() {
                return Err(error.into());
            }
        }
        Ok((self.cpu_time()? - before - self.idle * began.elapsed().as_secs_f64()) / (size * batches) as f64)
    }

    fn next_set(&mut self) -> BenchResult<WriteSet> {
        self.entries += 1;
        let number = self.entries % OWNERS;
        let turn = self.entries / OWNERS;
        let owner = EntityKey::User(BareJid::parse(&format!("user{number}@example.org"))?);
        let contact = Some(format!("user{}@example.org", (number + turn) % OWNERS).into());
        let value =
            format!("{:x<305}", format!("{:x}", self.entries.wrapping_mul(0x9e37_79b9)).repeat(9)).into();
        let mut writes =
            vec![StoreWrite::Append(LogAppend { id: LogId(self.entries as u64), contact, value })];
        if (number + turn).is_multiple_of(2) {
            let value = format!("{{\"v\":1,\"id\":{}}}", self.entries).into();
            writes.push(StoreWrite::Put {
                collection: Collection("seen"),
                key: "a".into(),
                value,
                expect: Precondition::Any,
            });
        }
        Ok(WriteSet {
            owner,
            epoch: Epoch(self.epoch),
            ticket: 1,
            writes,
            offer_role: None,
            is_background: false,
        })
    }

    /// The seconds that all processes of the database have used, with their ended children.
    fn cpu_time(&self) -> BenchResult<f64> {
        let mut ticks = 0;
        for process in fs::read_dir("/proc")?.flatten().map(|process| process.path()) {
            let is_in = |path: &Path| path.starts_with(&self.folder);
            let arguments = fs::read_to_string(process.join("cmdline")).unwrap_or_default();
            if fs::read_link(process.join("cwd")).is_ok_and(|path| is_in(&path))
                || arguments.split('\0').map(Path::new).any(is_in)
            {
                let stat = fs::read_to_string(process.join("stat")).unwrap_or_default();
                let times = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(4);
                ticks += times.filter_map(|time| time.parse::<u32>().ok()).sum::<u32>();
            }
        }
        Ok((TICK * ticks).as_secs_f64())
    }
}
