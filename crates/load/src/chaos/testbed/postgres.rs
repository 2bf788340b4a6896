//! The single PostgreSQL of a run, and its standby.

use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::Instant;

use rustix::process::geteuid;
use tokio::sync::{Mutex, watch};

use super::database::PASSWORD_FILE;
use super::memory_disk::MemoryDisk;
use super::process::{self, CleanupGuard, DATABASE_FOLDER, FrozenProcess, GuardedProcess, KillSignal};
use super::{PROCESS_TIMEOUT, TestbedSpec, private_folder, write};
use crate::chaos::history::{Millis, pause};

/// PostgreSQL's programs, and the user who runs them.
pub(super) struct PostgresInstallation {
    folder: PathBuf,
    /// PostgreSQL refuses to run as root. Then it runs with these ids of the user `postgres`.
    user: Option<(u32, u32)>,
}

impl PostgresInstallation {
    pub(super) fn find() -> Result<Self, String> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        // Debian keeps the programs out of the path.
        let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        let mut versions: Vec<PathBuf> = versions.map(|version| version.path().join("bin")).collect();
        versions.sort_by_key(|folder| std::cmp::Reverse((folder.as_os_str().len(), folder.clone())));
        let initdb = std::env::split_paths(&path)
            .chain(versions)
            .find_map(|folder| folder.join("initdb").canonicalize().ok());
        let folder = initdb.as_deref().and_then(Path::parent).map(Path::to_owned);
        let folder =
            folder.ok_or("PostgreSQL is missing; install it, for example with apt-get install postgresql")?;
        let id = |flag| {
            String::from_utf8(Command::new("id").args([flag, "postgres"]).output().ok()?.stdout)
                .ok()?
                .trim()
                .parse()
                .ok()
        };
        let user = match geteuid().is_root() {
            true => Some(
                id("-u")
                    .zip(id("-g"))
                    .ok_or("PostgreSQL does not run as root, and there is no user postgres")?,
            ),
            false => None,
        };
        Ok(Self { folder, user })
    }

    fn give_to_owner(&self, path: &Path) -> Result<(), String> {
        let (user, group) = self.user.unzip();
        std::os::unix::fs::chown(path, user, group).map_err(|error| format!("{}: {error}", path.display()))
    }

    /// The first program that a standby needs and that is missing.
    pub(super) fn missing_for_standby(&self) -> Option<&'static str> {
        ["pg_basebackup", "psql"].into_iter().find(|program| !self.folder.join(program).exists())
    }
}

/// One server of the database.
struct PostgresInstance {
    data: PathBuf,
    address: SocketAddr,
    process: Option<GuardedProcess>,
    /// The disk with its data, if the run fills it.
    disk: Option<MemoryDisk>,
}

pub(crate) struct TestbedPostgres {
    installation: PostgresInstallation,
    guard: Rc<CleanupGuard>,
    password: String,
    /// The primary server, and the standby. The lock serializes the faults.
    instances: Mutex<(PostgresInstance, PostgresInstance)>,
    /// The address of the primary server, to which the proxies lead.
    pub(super) primary: watch::Sender<Vec<SocketAddr>>,
    /// A PgBouncer, which has the address of the standby. The proxies lead to it instead.
    pooler: Option<GuardedProcess>,
}

impl TestbedPostgres {
    /// Creates and starts the database. It listens at the first address, and its standby at the second.
    pub(super) async fn start(
        installation: PostgresInstallation,
        guard: Rc<CleanupGuard>,
        [first, second]: [SocketAddr; 2],
        spec: &TestbedSpec,
    ) -> Result<Self, String> {
        if spec.has_standby && spec.pool_size.is_some() {
            return Err(
                "the faults database-failover and standby-loss cannot be used with --pool-size".to_owned()
            );
        }
        let password = super::secret()?;
        let folder = guard.folder.join(DATABASE_FOLDER);
        private_folder(&folder)?;
        let initial = folder.join("password");
        write(&initial, &password)?;
        write(&guard.folder.join(PASSWORD_FILE), &password)?;
        installation.give_to_owner(&folder)?;
        installation.give_to_owner(&initial)?;
        let instance = async |name: &str, address| -> Result<PostgresInstance, String> {
            if !spec.fills_disk {
                return Ok(PostgresInstance { data: folder.join(name), address, process: None, disk: None });
            }
            let disk = MemoryDisk::mount(&guard, folder.join(format!("{name}.disk"))).await?;
            installation.give_to_owner(disk.folder())?;
            Ok(PostgresInstance { data: disk.folder().join(name), address, process: None, disk: Some(disk) })
        };
        let instances = Mutex::new((instance("a", first).await?, instance("b", second).await?));
        let primary = watch::Sender::new(vec![first]);
        let mut database = Self { installation, guard, password, instances, primary, pooler: None };
        {
            let (primary, standby) = &mut *database.instances.lock().await;
            let mut initdb = database.command("initdb");
            initdb.arg("-D").arg(&primary.data).arg("--pwfile").arg(initial);
            initdb.args(["-U", "stentor", "-A", "scram-sha-256", "-E", "UTF8", "--locale", "C", "--no-sync"]);
            process::run(&database.guard, &mut initdb).await?;
            if spec.has_standby {
                let settings = primary.data.join("postgresql.auto.conf");
                write(
                    &settings,
                    "synchronous_standby_names = '*'\nwal_retrieve_retry_interval = '200ms'\nwal_keep_size = '256MB'\n",
                )?;
            }
            database.launch(primary).await?;
            if spec.has_standby {
                database.start_standby(standby, primary).await?;
            }
        }
        if let Some(size) = spec.pool_size {
            database.pooler = Some(database.start_pooler(second, first, size)?);
            database.primary.send_replace(vec![second]);
        }
        Ok(database)
    }

    /// Starts PgBouncer with its defaults, except for the size. The members retry until it listens.
    fn start_pooler(&self, at: SocketAddr, primary: SocketAddr, size: u16) -> Result<GuardedProcess, String> {
        let [users, settings] =
            ["users", "pgbouncer.ini"].map(|name| self.guard.folder.join(DATABASE_FOLDER).join(name));
        write(&users, &format!("\"stentor\" \"{}\"\n", self.password))?;
        let text = format!(
            "[databases]\npostgres = host={} port={}\n[pgbouncer]\nlisten_addr = {}\nlisten_port = {}\n\
             unix_socket_dir =\nauth_type = scram-sha-256\nauth_file = {}\ndefault_pool_size = {size}\n",
            primary.ip(),
            primary.port(),
            at.ip(),
            at.port(),
            users.display()
        );
        write(&settings, &text)?;
        for file in [&users, &settings] {
            self.installation.give_to_owner(file)?;
        }
        // Debian has it outside an ordinary user's path.
        let program =
            Some("/usr/sbin/pgbouncer").filter(|path| Path::new(path).exists()).unwrap_or("pgbouncer");
        let mut pooler = self.as_owner(Command::new(program));
        GuardedProcess::spawn(&self.guard, pooler.arg(settings), &self.log(), KillSignal::Quit)
    }

    fn command(&self, program: &str) -> Command {
        self.as_owner(Command::new(self.installation.folder.join(program)))
    }

    fn as_owner(&self, mut command: Command) -> Command {
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"PG")) {
            command.env_remove(name);
        }
        command.current_dir("/").env("PGPASSWORD", &self.password).env("PGUSER", "stentor");
        if let Some((user, group)) = self.installation.user {
            command.uid(user).gid(group);
        }
        command
    }

    fn client(&self, program: &str, instance: &PostgresInstance) -> Command {
        let mut command = self.command(program);
        command.args(["-h", &instance.address.ip().to_string(), "-p", &instance.address.port().to_string()]);
        command
    }

    pub(super) fn log(&self) -> PathBuf {
        self.guard.folder.join("database.log")
    }

    /// Starts the server, and waits until it accepts connections.
    async fn launch(&self, instance: &mut PostgresInstance) -> Result<(), String> {
        let mut postgres = self.client("postgres", instance);
        postgres.arg("-D").arg(&instance.data).args([
            "-k",
            "",
            "-N",
            "200",
            "-c",
            "dynamic_shared_memory_type=mmap",
        ]);
        let pid_file = instance.data.join("postmaster.pid");
        let process = instance.process.insert(GuardedProcess::spawn(
            &self.guard,
            &mut postgres,
            &self.log(),
            KillSignal::Quit,
        )?);
        let began = Instant::now();
        loop {
            let state = std::fs::read_to_string(&pid_file).unwrap_or_default();
            let is_ours = state.lines().next() == Some(&process.id().to_string());
            if is_ours && state.lines().nth(7).is_some_and(|state| state.starts_with("ready")) {
                return Ok(());
            }
            if process.status().is_some() || began.elapsed() > PROCESS_TIMEOUT {
                return Err(format!("PostgreSQL does not start:\n{}", process::tail(&self.log())));
            }
            pause(50).await;
        }
    }

    /// Makes `standby` a fresh copy of `primary`, and waits until it confirms each commit.
    async fn start_standby(
        &self,
        standby: &mut PostgresInstance,
        primary: &PostgresInstance,
    ) -> Result<(), String> {
        // The folder is missing the first time. If it stays, pg_basebackup says so.
        let _ = tokio::fs::remove_dir_all(&standby.data).await;
        let mut copy = self.client("pg_basebackup", primary);
        copy.arg("-D").arg(&standby.data).args([
            "--write-recovery-conf",
            "--checkpoint",
            "fast",
            "--no-sync",
        ]);
        process::run(&self.guard, &mut copy).await?;
        self.launch(standby).await?;
        self.await_standby(primary).await
    }

    async fn await_standby(&self, primary: &PostgresInstance) -> Result<(), String> {
        let began = Instant::now();
        let query =
            "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync' AND state = 'streaming'";
        while self.sql(primary, query).await?.trim() == "0" {
            if began.elapsed() > PROCESS_TIMEOUT {
                return Err(format!("the standby is not replicating:\n{}", process::tail(&self.log())));
            }
            pause(200).await;
        }
        Ok(())
    }

    async fn sql(&self, instance: &PostgresInstance, statement: &str) -> Result<String, String> {
        process::run(&self.guard, self.client("psql", instance).args(["-XAtd", "postgres", "-c", statement]))
            .await
    }

    pub(crate) async fn crash(&self, duration: Millis) -> Result<(), String> {
        let (primary, _) = &mut *self.instances.lock().await;
        primary.stop().await;
        pause(duration).await;
        self.launch(primary).await
    }

    pub(crate) async fn freeze(&self, duration: Millis) -> Result<(), String> {
        let (primary, _) = &*self.instances.lock().await;
        let Some(first) = primary.process.as_ref().map(GuardedProcess::id) else { return Ok(()) };
        // The parent process is frozen before its children are listed, so that it starts no more.
        let parent = FrozenProcess::new(&self.guard, first);
        let children: Vec<_> =
            process::children(first).into_iter().map(|pid| FrozenProcess::new(&self.guard, pid)).collect();
        pause(duration).await;
        drop((parent, children));
        Ok(())
    }

    /// Leaves no space on the primary's disk. It goes on renewing leases, but cannot store a message. It ends if it needs
    /// a new segment of its write-ahead log.
    pub(crate) async fn fill_disk(&self, duration: Millis) -> Result<(), String> {
        let (primary, _) = &mut *self.instances.lock().await;
        primary.disk.as_ref().ok_or("the database has no disk of its own")?.keep_full(duration).await?;
        if primary.process.as_mut().and_then(GuardedProcess::status).is_some() {
            self.launch(primary).await?;
        }
        Ok(())
    }

    /// Stops the synchronous standby, so that each commit waits until it is back.
    pub(crate) async fn lose_standby(&self, duration: Millis) -> Result<(), String> {
        let (primary, standby) = &mut *self.instances.lock().await;
        standby.stop().await;
        pause(duration).await;
        self.launch(standby).await?;
        self.await_standby(primary).await
    }

    /// Makes each write to a file fail, by a limit on the size of files, which needs no root. PostgreSQL stops when it
    /// cannot write its log.
    pub(crate) async fn fail_writes(&self, duration: Millis) -> Result<(), String> {
        let (primary, _) = &mut *self.instances.lock().await;
        let Some(first) = primary.process.as_ref().map(GuardedProcess::id) else { return Ok(()) };
        // Root in a container may not limit the processes of other users, so PostgreSQL's own user does it.
        let limit = async |pid: u32| {
            let mut prlimit = self.as_owner(Command::new("prlimit"));
            process::run(&self.guard, prlimit.args(["--fsize=0", "--pid", &pid.to_string()])).await
        };
        limit(first).await?;
        for child in process::children(first) {
            // A child may have ended meanwhile.
            let _ = limit(child).await;
        }
        pause(duration).await;
        primary.stop().await;
        self.launch(primary).await
    }

    /// Stops the primary, and promotes the standby after `duration`. Then the old primary becomes its standby.
    pub(crate) async fn fail_over(&self, duration: Millis) -> Result<(), String> {
        let (primary, standby) = &mut *self.instances.lock().await;
        self.await_standby(primary).await?;
        primary.stop().await;
        pause(duration).await;
        std::mem::swap(primary, standby);
        process::run(
            &self.guard,
            self.command("pg_ctl").arg("-D").arg(&primary.data).args(["-w", "promote"]),
        )
        .await?;
        self.primary.send_replace(vec![primary.address]);
        self.start_standby(standby, primary).await
    }
}

impl PostgresInstance {
    async fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.terminate().await;
        }
    }
}
