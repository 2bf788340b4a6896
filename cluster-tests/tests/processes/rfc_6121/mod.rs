//! RFC 6121 between people whose accounts and clients are at different members of a cluster. Each client must get
//! exactly the expected stanzas. The tests of `entities` cover the rules in full. Here, everything passes through
//! streams and links, and no client is at the member of its account.

mod delivery;
mod presence;
mod roster;
mod scene;
mod subscriptions;

use scene::{Accounts, MEMBERS, Scene};
use stentor_cluster_tests::accounts;
use stentor_testkit::server;

type Result<T = ()> = std::result::Result<T, String>;

/// Number of accounts. With so many, each member has enough unused ones.
const ACCOUNTS: u32 = 60;

/// The parts of the test. Each of them uses new accounts.
const PLAYS: &[fn(&mut Scene<'_>) -> Result] =
    &[roster::play, subscriptions::play, presence::play, delivery::play];

#[test]
#[ignore = "needs PostgreSQL"]
fn rfc_6121_holds_between_members() -> Result {
    let mut cluster = server::cluster(&MEMBERS)?;
    cluster.restore(&accounts::backup(ACCOUNTS, 1)?)?;
    cluster.start(&MEMBERS)?;
    let mut accounts = Accounts::of(&cluster, ACCOUNTS)?;
    for play in PLAYS {
        play(&mut Scene::new(&cluster, &mut accounts)?).unwrap_or_else(|error| panic!("{error}"));
    }
    Ok(())
}
