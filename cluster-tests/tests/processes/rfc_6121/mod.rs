//! RFC 6121 between people whose accounts and clients are at different members of a cluster. Each client must get
//! exactly the expected stanzas. The scenarios cover the rules in full. Here, everything passes through
//! streams and links, and no client is at the member of its account.

mod delivery;
mod presence;
mod roster;
mod scenario;
mod subscriptions;

use scenario::{AccountPool, ClusterScenario, MEMBERS};
use stentor_cluster_tests::accounts;
use stentor_testkit::server;

type Result<T = ()> = std::result::Result<T, String>;

/// Number of accounts. With so many, each member has enough unused ones.
const ACCOUNTS: u32 = 60;

/// The parts of the test. Each of them uses new accounts.
const SCENARIOS: &[fn(&mut ClusterScenario<'_>) -> Result] =
    &[roster::run_scenario, subscriptions::run_scenario, presence::run_scenario, delivery::run_scenario];

#[test]
#[ignore = "needs PostgreSQL"]
fn rfc_6121_holds_between_members() -> Result {
    let mut cluster = server::cluster(&MEMBERS)?;
    cluster.restore(&accounts::backup(ACCOUNTS, 1)?)?;
    cluster.start(&MEMBERS)?;
    let mut account_pool = AccountPool::new(&cluster, ACCOUNTS)?;
    for run_scenario in SCENARIOS {
        run_scenario(&mut ClusterScenario::new(&cluster, &mut account_pool)?)
            .unwrap_or_else(|error| panic!("{error}"));
    }
    Ok(())
}
