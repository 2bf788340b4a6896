//! The stories of `stentor-testkit` on one server, which is killed and started again in the middle of each.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;
use stentor_testkit::process::free_address;
use stentor_testkit::server::{StandaloneServer, TestServer, TlsMode};
use stentor_testkit::stories::{self, Backend, BackendSetup, StoryServer};

struct SingleServer {
    server: StandaloneServer,
    api: SocketAddr,
}

impl StoryServer for SingleServer {
    fn api_address(&self) -> SocketAddr {
        self.api
    }

    fn client_address(&self) -> SocketAddr {
        self.server.address(TlsMode::Direct)
    }

    fn ca_file(&self) -> &Path {
        self.server.ca_file()
    }

    fn run_json(&self, arguments: &[&str]) -> Result<Value, String> {
        let printed = self.server.run_command(&[&["--json"], arguments].concat())?;
        Ok(serde_json::from_str(&printed).expect(&printed))
    }

    fn kill_owner_of(&mut self, _: &str) {
        self.server.restart().unwrap();
    }
}

fn start() -> Backend {
    let setup = BackendSetup::start();
    let api = free_address().unwrap();
    let server = StandaloneServer::with_host(&setup.settings(api)).unwrap();
    Backend::new(setup, SingleServer { server, api })
}

#[test]
fn marketplace_has_a_room_for_each_order() {
    stories::marketplace(start());
}

#[test]
fn game_declares_the_members_of_a_guild() {
    stories::guild(start());
}
