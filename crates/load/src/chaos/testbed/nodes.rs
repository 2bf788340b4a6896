//! A database of several nodes. A script in `scripts/lib` runs it, by the commands that `docs/develop.md` lists.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::rc::Rc;
use std::time::Instant;

use rustix::process::Signal;
use tokio::sync::Mutex;

use super::database::{HOSTS_MAX, PASSWORD_FILE};
use super::network::{NetworkEndpoint, NetworkImpairment, NetworkRule, ProxyNetwork};
use super::process::{self, CleanupGuard, DATABASE_FOLDER, FrozenProcess};
use super::{PROCESS_TIMEOUT, write};
use crate::chaos::history::{Millis, pause};

/// The node to which a fault happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaRole {
    Primary,
    /// The standby for which commits wait.
    Standby,
}

impl ReplicaRole {
    /// The script's command that names the node.
    fn command(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Standby => "standby",
        }
    }
}

/// A fault of a database node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeFault {
    /// All its processes are killed. It starts again without waiting for a replacement.
    Restart,
    Kill,
    Freeze,
    /// It reaches neither the other nodes nor the members.
    Cut,
    /// It reaches only the members.
    Split,
    /// It reaches only the other nodes, so it keeps its role.
    CutFromMembers,
}

pub(crate) struct DatabaseCluster {
    script: DatabaseScript,
    /// In the order of the URL's hosts.
    names: Vec<String>,
    pub(super) url: DatabaseUrl,
    /// Serializes the faults, because the database survives the loss of only one node.
    fault_lock: Mutex<()>,
}

impl DatabaseCluster {
    /// The guard must have been given the same script.
    pub(super) async fn start(path: PathBuf, guard: Rc<CleanupGuard>) -> Result<Self, String> {
        let script = DatabaseScript { path, guard };
        script.run("start", None).await?;
        let names = script.run("nodes", None).await?.lines().map(str::to_owned).collect();
        let url = DatabaseUrl::parse(&script.run("url", None).await?)
            .ok_or("the database's script prints no URL")?;
        write(&script.guard.folder.join(PASSWORD_FILE), &url.password)?;
        Ok(Self { script, names, url, fault_lock: Mutex::default() })
    }

    pub(super) fn logs(&self) -> Vec<PathBuf> {
        let files = std::fs::read_dir(self.script.folder()).into_iter().flatten().flatten();
        files
            .map(|file| file.path())
            .filter(|file| file.extension().is_some_and(|end| end == "log"))
            .collect()
    }

    /// Injects the fault into the node that has the role. It lasts for `duration`, and until another node has taken the
    /// role. Returns when all nodes work again. `members` counts the spare one too.
    pub(crate) async fn inject_fault(
        &self,
        (fault, role): (NodeFault, ReplicaRole),
        duration: Millis,
        (network, members): (&ProxyNetwork, usize),
    ) -> Result<(), String> {
        let _lock = self.fault_lock.lock().await;
        let node = self.await_node(role, None).await?;
        let frozen = match fault {
            NodeFault::Restart | NodeFault::Kill | NodeFault::Freeze => self.freeze("pids", &node).await?,
            NodeFault::Cut | NodeFault::Split => self.freeze("links", &node).await?,
            NodeFault::CutFromMembers => BTreeMap::new(),
        };
        let is_killed = matches!(fault, NodeFault::Restart | NodeFault::Kill);
        if is_killed {
            // The processes are frozen first, so that none notices the end of another.
            for pid in frozen.keys() {
                process::send_signal(*pid, Signal::KILL);
            }
        }
        let is_cut = matches!(fault, NodeFault::Cut | NodeFault::CutFromMembers);
        let is_replaced = !matches!(fault, NodeFault::Restart | NodeFault::CutFromMembers);
        let host = if is_cut { self.names.iter().position(|name| *name == node) } else { None };
        let cut = |host| {
            (1..=members).flat_map(move |one| {
                NetworkRule::both(
                    NetworkEndpoint::Member(one),
                    NetworkEndpoint::Database(host),
                    NetworkImpairment::Cut,
                )
            })
        };
        let lasts = async {
            pause(duration).await;
            if is_replaced { self.await_node(role, Some(&node)).await.map(drop) } else { Ok(()) }
        };
        network.apply_during(host.into_iter().flat_map(cut).collect(), lasts).await?;
        drop(frozen);
        if is_killed {
            self.script.run("restart", Some(&node)).await?;
        }
        self.script.run("ready", None).await.map(drop)
    }

    /// Makes a planned change, by this command of the script.
    pub(crate) async fn change(&self, command: &str, duration: Millis) -> Result<(), String> {
        let _lock = self.fault_lock.lock().await;
        let changed = async {
            self.script.run(command, None).await?;
            self.script.run("ready", None).await.map(drop)
        };
        tokio::join!(changed, pause(duration)).0
    }

    /// Waits until a node other than `except` has the role.
    async fn await_node(&self, role: ReplicaRole, except: Option<&str>) -> Result<String, String> {
        let began = Instant::now();
        while began.elapsed() < PROCESS_TIMEOUT {
            // The script fails while no node has the role.
            match self.script.run(role.command(), None).await {
                Ok(node) if Some(node.as_str()) != except => return Ok(node),
                _ => pause(500).await,
            }
        }
        Err(format!(
            "no node has become the database's {} after {} s",
            role.command(),
            PROCESS_TIMEOUT.as_secs()
        ))
    }

    /// Stops the processes that the command lists, and those that they start meanwhile.
    async fn freeze(&self, command: &str, node: &str) -> Result<BTreeMap<u32, FrozenProcess>, String> {
        let mut frozen = BTreeMap::new();
        loop {
            let known = frozen.len();
            for pid in self.script.run(command, Some(node)).await?.lines().filter_map(|pid| pid.parse().ok())
            {
                frozen.entry(pid).or_insert_with(|| FrozenProcess::new(&self.script.guard, pid));
            }
            match frozen.len() {
                0 => return Err(format!("{node} of the database has no processes")),
                count if count == known => return Ok(frozen),
                _ => {}
            }
        }
    }
}

struct DatabaseScript {
    path: PathBuf,
    guard: Rc<CleanupGuard>,
}

impl DatabaseScript {
    fn folder(&self) -> PathBuf {
        self.guard.folder.join(DATABASE_FOLDER)
    }

    async fn run(&self, command: &str, node: Option<&str>) -> Result<String, String> {
        let mut script = Command::new(&self.path);
        let output = process::run(&self.guard, script.arg(command).arg(self.folder()).args(node)).await?;
        Ok(output.trim_end().to_owned())
    }
}

/// `SCHEME://USER:PASSWORD@HOST,HOST/DATABASE`
#[derive(Debug)]
pub(super) struct DatabaseUrl {
    /// The scheme and the user.
    head: String,
    password: String,
    pub(super) hosts: Vec<SocketAddr>,
    database: String,
}

impl DatabaseUrl {
    fn parse(url: &str) -> Option<Self> {
        let (login, location) = url.split_once('@')?;
        let (head, password) = login.rsplit_once(':')?;
        let (hosts, database) = location.split_once('/')?;
        let hosts: Vec<SocketAddr> = hosts.split(',').map(|host| host.parse().ok()).collect::<Option<_>>()?;
        let [head, password, database] = [head, password, database].map(str::to_owned);
        (hosts.len() <= HOSTS_MAX).then_some(Self { head, password, hosts, database })
    }

    /// The URL without the password, and with a proxy in place of each host.
    pub(super) fn with_proxies(&self, proxies: &[SocketAddr]) -> String {
        let hosts: Vec<String> = proxies.iter().take(self.hosts.len()).map(ToString::to_string).collect();
        format!("{}@{}/{}", self.head, hosts.join(","), self.database)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_replace_the_hosts_and_password() {
        let url = DatabaseUrl::parse("postgresql://stentor:secret@127.0.0.1:1,127.0.0.2:1/chat").unwrap();
        let proxies = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 9], port)));
        assert_eq!(url.with_proxies(&proxies), "postgresql://stentor@127.0.0.9:1,127.0.0.9:2/chat");
        assert_eq!(url.password, "secret");
    }
}
