//! The stories of `stentor-testkit` on three members. One is killed in the middle of each, and the others take over.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;
use stentor_testkit::process::free_address;
use stentor_testkit::server::{self, TestCluster, TestServer, TlsMode};
use stentor_testkit::stories::{self, Backend, BackendSetup, StoryServer};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// The backend calls the first running member, and the apps connect to the last.
struct StoryCluster {
    cluster: TestCluster,
    /// The running members, each with the address of its API.
    running: Vec<(&'static str, SocketAddr)>,
}

impl StoryCluster {
    fn first(&self) -> (&'static str, SocketAddr) {
        *self.running.first().expect("a member runs")
    }
}

impl StoryServer for StoryCluster {
    fn api_address(&self) -> SocketAddr {
        self.first().1
    }

    fn client_address(&self) -> SocketAddr {
        let (name, _) = self.running.last().expect("a member runs");
        self.cluster.client_address(name, TlsMode::Direct)
    }

    fn ca_file(&self) -> &Path {
        self.cluster.ca_file()
    }

    fn run_json(&self, arguments: &[&str]) -> Result<Value> {
        self.cluster.run_json(self.first().0, arguments)
    }

    fn kill_owner_of(&mut self, address: &str) {
        let location = self.run_json(&["cluster", "locate", address]).expect("a location");
        let owner = location.get("member").and_then(Value::as_str).expect("a member");
        self.cluster.kill(owner);
        self.running.retain(|(name, _)| *name != owner);
        let survivors: Vec<&str> = self.running.iter().map(|(name, _)| *name).collect();
        self.cluster.wait_until_stable(&survivors).expect("a takeover");
    }
}

fn start() -> Result<Backend> {
    let setup = BackendSetup::start();
    let mut cluster = server::cluster(&MEMBERS)?;
    let mut running = Vec::new();
    for name in MEMBERS {
        let api = free_address().map_err(|error| error.to_string())?;
        cluster.launch(name, &setup.settings(api))?;
        running.push((name, api));
    }
    cluster.wait_until_stable(&MEMBERS)?;
    Ok(Backend::new(setup, StoryCluster { cluster, running }))
}

#[test]
#[ignore = "needs PostgreSQL; slow"]
fn marketplace_survives_the_takeover_of_the_seller() -> Result {
    start().map(stories::marketplace)
}

#[test]
#[ignore = "needs PostgreSQL; slow"]
fn guild_survives_the_takeover_of_its_room() -> Result {
    start().map(stories::guild)
}
