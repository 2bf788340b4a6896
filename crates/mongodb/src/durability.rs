//! Finds deployments that could lose acknowledged writes. Every write waits for the journal of a majority, whatever the
//! database's defaults are. So it only matters where the copies of that majority are.

use crate::config::{MongoConfig, MongoOpenError};
use crate::connection::MongoConnection;
use crate::error::MongoCallError;
use crate::limits::COMMAND_TIMEOUT;
use crate::setup::MongoTopology;
use mongodb::bson::doc;
use std::collections::BTreeMap;

/// A sentence for each shard that could lose acknowledged writes with one machine. Nothing is changed, and an
/// unreachable database is not waited for.
///
/// # Errors
/// The database cannot be reached, or is not suitable.
pub fn risks(config: &MongoConfig) -> Result<Vec<String>, MongoOpenError> {
    let without_retries = MongoConfig { retry_timeout: std::time::Duration::ZERO, ..config.clone() };
    let sets = MongoConnection::open(&without_retries).and_then(|connection| replica_sets(&connection));
    Ok(sets.map_err(|error| config.database_error(error))?.iter().filter_map(|set| risk(set)).collect())
}

/// The replica sets, each as `NAME/HOST:PORT,HOST:PORT`. Arbiters and hidden servers are not listed.
fn replica_sets(connection: &MongoConnection) -> Result<Vec<String>, MongoCallError> {
    match MongoTopology::detect(connection)? {
        MongoTopology::Sharded => {
            let shards = connection.read_config_collection("shards", doc! {}, COMMAND_TIMEOUT)?;
            shards.iter().map(|shard| Ok(shard.get_str("host")?.to_owned())).collect()
        }
        MongoTopology::ReplicaSet(hello) => {
            let hosts =
                ["hosts", "passives"].into_iter().filter_map(|list| hello.get_array(list).ok()).flatten();
            let hosts: Vec<&str> = hosts.filter_map(|host| host.as_str()).collect();
            Ok(vec![format!("{}/{}", hello.get_str("setName")?, hosts.join(","))])
        }
    }
}

fn risk(set: &str) -> Option<String> {
    let (name, servers) = set.split_once('/')?;
    let mut machines: BTreeMap<&str, usize> = BTreeMap::new();
    for server in servers.split(',') {
        *machines.entry(server.rsplit_once(':').map_or(server, |(machine, _)| machine)).or_default() += 1;
    }
    let total: usize = machines.values().sum();
    let (machine, count) = machines.into_iter().find(|(_, count)| count * 2 > total)?;
    Some(format!(
        "the replica set {name} has {count} of its {total} data-bearing servers on {machine}, so acknowledged \
         messages are lost if that machine fails: run three servers on three machines"
    ))
}

#[cfg(test)]
mod tests {
    use super::risk;

    #[test]
    fn majority_on_one_machine_is_a_risk() {
        for (set, expected) in [
            ("a/one:1", Some("1 of its 1 data-bearing servers on one,")),
            ("a/one:1,one:2,two:1", Some("2 of its 3 data-bearing servers on one,")),
            ("a/[::1]:1,[::1]:2,[::1]:3", Some("3 of its 3 data-bearing servers on [::1],")),
            ("a/one:1,two:1", None),
            ("a/one:1,two:1,three:1", None),
        ] {
            let found = risk(set);
            assert_eq!(found.is_some(), expected.is_some(), "{set}");
            assert!(found.zip(expected).is_none_or(|(found, expected)| found.contains(expected)), "{set}");
        }
    }
}
