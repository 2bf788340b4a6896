//! The configuration of a member.

use super::{TestCluster, TestClusterMember};
use crate::database::TestDatabase;
use crate::server::{ClientPorts, DOMAIN};
use std::fs;
use std::path::PathBuf;

impl TestCluster {
    /// Writes a member's configuration.
    pub(super) fn configure(&self, name: &str, host_settings: &str) -> Result<PathBuf, String> {
        let file = self.member(name).folder.join("stentor.toml");
        fs::write(&file, self.configuration(name, host_settings)).map_err(|e| e.to_string())?;
        Ok(file)
    }

    fn configuration(&self, name: &str, host_settings: &str) -> String {
        let TestClusterMember {
            listeners: ClientPorts { starttls, direct }, http, web, database: proxy, ..
        } = self.member(name);
        let chain = &self.files.chain;
        let key = &self.files.key;
        let TestDatabase { engine, user, name: database, .. } = &self.database;
        let (engine, scheme) = engine.names();
        let address = proxy.address();
        let federation = &self.federation;
        format!(
            r#"
[[host]]
domain = {DOMAIN:?}
certificate = {chain:?}
key = {key:?}
{host_settings}
[listen]
c2s = ["{starttls}"]
c2s_tls = ["{direct}"]

[federation]
{federation}

[store]
engine = "{engine}"
url = "{scheme}{user}@{address}/{database}"
password_file = "../password"
tls = "off"

[cluster]
id = "test"
name = "{name}"
link = "127.0.0.1:0"
gossip = "127.0.0.1:0"
authority = "cluster/authority.crt"
certificate = "cluster/{name}.crt"
key = "cluster/{name}.key"
gossip_keys = "cluster/gossip.keys"

[auth]
mechanisms = ["SCRAM-SHA-512", "SCRAM-SHA-256", "SCRAM-SHA-1", "PLAIN"]

[limits]
login_seconds_max = 180
unauthenticated_per_address_max = 100

[http]
listen = ["{http}"]

[web]
listen = ["{web}"]
uploads = "../../uploads"
"#
        )
    }
}
