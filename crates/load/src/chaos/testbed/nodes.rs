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
use super::network::{Effect, End, Network, Rule};
use super::process::{self, DATABASE_FOLDER, Frozen, Guard};
use super::{DEADLINE, write};
use crate::chaos::history::{Millis, pause};

/// The node to which a fault happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Primary,
    /// The standby for which commits wait.
    Standby,
}

impl Role {
    /// The script's command that names the node.
    fn command(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Standby => "standby",
        }
    }
}

/// What happens to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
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

pub(crate) struct Nodes {
    script: Script,
    /// In the order of the URL's hosts.
    names: Vec<String>,
    pub(super) url: Url,
    /// The database survives the loss of one node, so faults take turns.
    turn: Mutex<()>,
}

impl Nodes {
    /// The guard must have been given the same script.
    pub(super) async fn start(path: PathBuf, guard: Rc<Guard>) -> Result<Self, String> {
        let script = Script { path, guard };
        script.run("start", None).await?;
        let names = script.run("nodes", None).await?.lines().map(str::to_owned).collect();
        let url = Url::parse(&script.run("url", None).await?).ok_or("the database's script prints no URL")?;
        write(&script.guard.folder.join(PASSWORD_FILE), &url.password)?;
        Ok(Self { script, names, url, turn: Mutex::default() })
    }

    pub(super) fn logs(&self) -> Vec<PathBuf> {
        let files = std::fs::read_dir(self.script.folder()).into_iter().flatten().flatten();
        files
            .map(|file| file.path())
            .filter(|file| file.extension().is_some_and(|end| end == "log"))
            .collect()
    }

    /// Harms the node that has the role. That lasts for the time, and until another node has taken the role. Returns
    /// when all nodes work again. `members` counts the spare one too.
    pub(crate) async fn harm(
        &self,
        (harm, role): (Harm, Role),
        duration: Millis,
        (network, members): (&Network, usize),
    ) -> Result<(), String> {
        let _turn = self.turn.lock().await;
        let node = self.await_node(role, None).await?;
        let frozen = match harm {
            Harm::Restart | Harm::Kill | Harm::Freeze => self.freeze("pids", &node).await?,
            Harm::Cut | Harm::Split => self.freeze("links", &node).await?,
            Harm::CutFromMembers => BTreeMap::new(),
        };
        let is_killed = matches!(harm, Harm::Restart | Harm::Kill);
        if is_killed {
            // They hang first, so that none notices the end of another.
            frozen.keys().for_each(|pid| process::send(*pid, Signal::KILL));
        }
        let is_cut = matches!(harm, Harm::Cut | Harm::CutFromMembers);
        let is_replaced = !matches!(harm, Harm::Restart | Harm::CutFromMembers);
        let host = self.names.iter().position(|name| *name == node).filter(|_| is_cut);
        let cut = |host| {
            (1..=members).flat_map(move |one| Rule::both(End::Member(one), End::Database(host), Effect::Cut))
        };
        let lasts = async {
            pause(duration).await;
            if is_replaced { self.await_node(role, Some(&node)).await.map(drop) } else { Ok(()) }
        };
        network.impose_during(host.into_iter().flat_map(cut).collect(), lasts).await?;
        drop(frozen);
        if is_killed {
            self.script.run("restart", Some(&node)).await?;
        }
        self.script.run("ready", None).await.map(drop)
    }

    /// Makes a planned change, by this command of the script.
    pub(crate) async fn change(&self, command: &str, duration: Millis) -> Result<(), String> {
        let _turn = self.turn.lock().await;
        let changed = async {
            self.script.run(command, None).await?;
            self.script.run("ready", None).await.map(drop)
        };
        tokio::join!(changed, pause(duration)).0
    }

    /// Waits until a node other than `except` has the role.
    async fn await_node(&self, role: Role, except: Option<&str>) -> Result<String, String> {
        let began = Instant::now();
        while began.elapsed() < DEADLINE {
            // The script fails while no node has the role.
            match self.script.run(role.command(), None).await {
                Ok(node) if Some(node.as_str()) != except => return Ok(node),
                _ => pause(500).await,
            }
        }
        Err(format!("no node has become the database's {} after {} s", role.command(), DEADLINE.as_secs()))
    }

    /// Stops the processes that the command lists, and those that they start meanwhile.
    async fn freeze(&self, command: &str, node: &str) -> Result<BTreeMap<u32, Frozen>, String> {
        let mut frozen = BTreeMap::new();
        loop {
            let known = frozen.len();
            for pid in self.script.run(command, Some(node)).await?.lines().filter_map(|pid| pid.parse().ok())
            {
                frozen.entry(pid).or_insert_with(|| Frozen::new(&self.script.guard, pid));
            }
            match frozen.len() {
                0 => return Err(format!("{node} of the database has no processes")),
                count if count == known => return Ok(frozen),
                _ => {}
            }
        }
    }
}

struct Script {
    path: PathBuf,
    guard: Rc<Guard>,
}

impl Script {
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
pub(super) struct Url {
    /// The scheme and the user.
    head: String,
    password: String,
    pub(super) hosts: Vec<SocketAddr>,
    database: String,
}

impl Url {
    fn parse(url: &str) -> Option<Self> {
        let (login, place) = url.split_once('@')?;
        let ((head, password), (hosts, database)) = login.rsplit_once(':').zip(place.split_once('/'))?;
        let hosts: Vec<SocketAddr> = hosts.split(',').map(|host| host.parse().ok()).collect::<Option<_>>()?;
        let [head, password, database] = [head, password, database].map(str::to_owned);
        (hosts.len() <= HOSTS_MAX).then_some(Self { head, password, hosts, database })
    }

    /// The URL without the password, and with a proxy in place of each host.
    pub(super) fn through(&self, proxies: &[SocketAddr]) -> String {
        let hosts: Vec<String> = proxies.iter().take(self.hosts.len()).map(ToString::to_string).collect();
        format!("{}@{}/{}", self.head, hosts.join(","), self.database)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_replace_the_hosts_and_password() {
        let url = Url::parse("postgresql://stentor:secret@127.0.0.1:1,127.0.0.2:1/chat").unwrap();
        let proxies = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 9], port)));
        assert_eq!(url.through(&proxies), "postgresql://stentor@127.0.0.9:1,127.0.0.9:2/chat");
        assert_eq!(url.password, "secret");
    }
}
