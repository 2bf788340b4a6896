//! Measures a member's writes to PostgreSQL, and compares them with rows that are inserted one by one in the same
//! run. Storing a message appends 1,000 bytes to the log of one of 1,000 users, through the member's lane.
//!
//! `cargo bench -p stentor-store --bench postgres` prints the table of docs/decisions/0012-postgresql.md. It uses a
//! private database below the system's temporary folder (`TMPDIR`), with fsync. CPU time is shown for the process and
//! for the database. On a busy machine, CPU times are more reliable than rates, and ratios are the most reliable.

use std::error::Error;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, EntityKey, Epoch, LogAppend, LogId, RegistryRequest,
    RegistryResponse, RoutingTableChange, Slot, StoreWrite, WriteBatch, WriteSet,
};
use stentor_store::postgres::{PostgresConfig, PostgresStore};
use stentor_store::{ClusterRegister, LaneId, SharedStore, StoreBackend};
use stentor_xmpp::BareJid;
use tokio::runtime::Runtime;
use tokio_postgres::{Client, NoTls};

const USERS: usize = 1_000;
const VALUE_BYTES: usize = 1_000;
const TIME: Duration = Duration::from_secs(5);
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib/postgres.sh");

type BenchResult<T> = Result<T, Box<dyn Error>>;

fn main() -> BenchResult<()> {
    let directory = tempfile::tempdir()?.keep();
    fs::set_permissions(&directory, fs::Permissions::from_mode(0o755))?;
    let (url, mut child) = start(&directory)?;
    let measured = measure(&url);
    drop(child.stdin.take());
    child.wait()?;
    measured
}

fn start(directory: &std::path::Path) -> BenchResult<(String, Child)> {
    let mut child = Command::new(SCRIPT)
        .arg("start")
        .arg(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut url = String::new();
    BufReader::new(child.stdout.take().ok_or("no output")?).read_line(&mut url)?;
    Ok((url.trim_end().to_owned(), child))
}

fn measure(url: &str) -> BenchResult<()> {
    let mut client = BaselineClient::open(url)?;
    let mut workload = PostgresWorkload::open(url)?;
    println!(
        "| what | rows/s | to raw | batches/s | CPU us/batch here | CPU us/batch database | CPU us/row both |"
    );
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    let unit = client.run("one row, one insert")?;
    for sets in [1, 16, 64] {
        // The first statements create files and query plans.
        for _ in 0..20 {
            workload.commit(sets)?;
        }
        let stats = BenchStats::measure(&client, sets, || workload.commit(sets))?;
        stats.print(&format!("batch of {sets}"), unit);
    }
    client.run("one row, one insert, again")?;
    Ok(())
}

struct BenchStats {
    rows: f64,
    batches: f64,
    seconds: f64,
    client_cpu: f64,
    database_cpu: f64,
}

impl BenchStats {
    fn measure(
        client: &BaselineClient,
        rows: usize,
        mut batch: impl FnMut() -> BenchResult<()>,
    ) -> BenchResult<Self> {
        let client_cpu = cpu_seconds("self")?;
        let database_cpu = client.database()?;
        let begun = Instant::now();
        let mut batches = 0.0;
        while begun.elapsed() < TIME {
            batch()?;
            batches += 1.0;
        }
        let seconds = begun.elapsed().as_secs_f64();
        let client_cpu = cpu_seconds("self")? - client_cpu;
        let database_cpu = client.database()? - database_cpu;
        Ok(Self { rows: batches * rows as f64, batches, seconds, client_cpu, database_cpu })
    }

    fn rate(&self) -> f64 {
        self.rows / self.seconds
    }

    fn print(&self, name: &str, unit: f64) {
        println!(
            "| {name} | {:.0} | {:.2} | {:.0} | {:.0} | {:.0} | {:.0} |",
            self.rate(),
            self.rate() / unit,
            self.batches / self.seconds,
            self.client_cpu * 1e6 / self.batches,
            self.database_cpu * 1e6 / self.batches,
            (self.client_cpu + self.database_cpu) * 1e6 / self.rows,
        );
    }
}

/// A separate connection, which inserts the rows for comparison.
struct BaselineClient {
    runtime: Runtime,
    client: Client,
    id: i64,
}

impl BaselineClient {
    fn open(url: &str) -> BenchResult<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let client = runtime.block_on(async {
            let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
            tokio::spawn(connection);
            client.batch_execute("CREATE TABLE raw (id bigint PRIMARY KEY, value bytea NOT NULL)").await?;
            Ok::<_, tokio_postgres::Error>(client)
        })?;
        Ok(Self { runtime, client, id: 0 })
    }

    /// The number of rows in a second.
    fn run(&mut self, name: &str) -> BenchResult<f64> {
        let sql = "INSERT INTO raw (id, value) VALUES ($1, $2)";
        let insert = self.runtime.block_on(self.client.prepare(sql))?;
        let value = vec![b'x'; VALUE_BYTES];
        let mut id = self.id;
        let stats = BenchStats::measure(self, 1, || {
            id += 1;
            self.runtime.block_on(self.client.execute(&insert, &[&id, &value]))?;
            Ok(())
        })?;
        self.id = id;
        stats.print(name, stats.rate());
        Ok(stats.rate())
    }

    /// The CPU time of the database's processes in seconds.
    fn database(&self) -> BenchResult<f64> {
        let sql = "SELECT pid FROM pg_stat_activity";
        let mut seconds = 0.0;
        for row in self.runtime.block_on(self.client.query(sql, &[]))? {
            // A process that has just ended is not counted.
            seconds += cpu_seconds(&row.get::<_, i32>(0).to_string()).unwrap_or_default();
        }
        Ok(seconds)
    }
}

struct PostgresWorkload {
    lane: Box<dyn StoreBackend>,
    owners: Vec<EntityKey>,
    tails: Vec<u64>,
    random: u64,
    batches: u64,
}

impl PostgresWorkload {
    fn open(url: &str) -> BenchResult<Self> {
        let mut postgres = PostgresStore::open(&PostgresConfig::new(url))?;
        let info = ClusterMemberInfo {
            name: "one".into(),
            link: "127.0.0.1:1".parse()?,
            gossip: "127.0.0.1:1".parse()?,
            weight: 1,
            wire_versions: (1, 1),
            settings_digest: 0,
            levels: Default::default(),
        };
        let member = match postgres.request(&RegistryRequest::Join(info)) {
            RegistryResponse::Joined { member, .. } => member,
            reply => return Err(format!("{reply:?}").into()),
        };
        let moves = Slot::all().map(|slot| (slot, member)).collect();
        let change = RoutingTableChange { base_version: 1, moves, ..RoutingTableChange::default() };
        postgres.request(&RegistryRequest::Change(change));
        let lane = postgres.backend(LaneId { member: ClusterMemberId(member.0), lane: 0 })?;
        let owners = (0..USERS)
            .map(|n| BareJid::parse(&format!("user{n}@example.org")).map(EntityKey::User))
            .collect::<Result<_, _>>()?;
        Ok(Self { lane, owners, tails: vec![0; USERS], random: 0x9e37_79b9_7f4a_7c15, batches: 0 })
    }

    fn commit(&mut self, sets: usize) -> BenchResult<()> {
        self.batches += 1;
        let sets = (0..sets).filter_map(|_| self.message()).collect();
        let refused = self.lane.commit(&WriteBatch { number: self.batches, sets });
        if refused.is_empty() { Ok(()) } else { Err(format!("{refused:?}").into()) }
    }

    fn message(&mut self) -> Option<WriteSet> {
        // A random user, from xorshift: the same users in every run.
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        let at = (self.random % USERS as u64) as usize;
        let owner = self.owners.get(at)?.clone();
        let tail = self.tails.get_mut(at)?;
        *tail += 1;
        let id = *tail;
        let value = format!("{id:0VALUE_BYTES$}").into();
        let append = LogAppend { id: LogId(id), contact: None, value };
        Some(WriteSet {
            owner,
            epoch: Epoch(1),
            ticket: id,
            writes: vec![StoreWrite::Append(append)],
            offer_role: None,
            is_background: false,
        })
    }
}

/// The CPU time of a process and its threads in seconds. The kernel counts it in hundredths.
fn cpu_seconds(process: &str) -> BenchResult<f64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The second field can contain spaces. It ends at the last parenthesis.
    let fields = stat.rsplit_once(')').ok_or("stat")?.1;
    let ticks: f64 =
        fields.split_whitespace().skip(11).take(2).map(|ticks| ticks.parse().unwrap_or(0.0)).sum();
    Ok(ticks / 100.0)
}
