//! A connection pool in transaction mode can keep the prepared statements of a session, and lose its settings.

use crate::engines::{append, set};
use crate::members::romeo;
use crate::postgres::PostgresTestServer;
use std::assert_matches;
use stentor_engine::WriteBatch;
use stentor_store::postgres::{PostgresConfig, PostgresStore};
use tokio_postgres::NoTls;

/// Resets the session's settings after each batch, as a pool in transaction mode does.
const FORGET_SETTINGS: &str = "
    CREATE FUNCTION forget() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RESET ALL; RETURN NULL; END';
    CREATE TRIGGER forget AFTER UPDATE ON stentor.lanes EXECUTE FUNCTION forget()";

#[test]
#[ignore = "needs PostgreSQL"]
fn batch_without_its_sessions_settings_is_refused() {
    let server = PostgresTestServer::start();
    let mut lane = PostgresStore::open(&PostgresConfig::new(&server.url)).unwrap().open_standalone().unwrap();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let (client, connection) = tokio_postgres::connect(&server.url, NoTls).await.unwrap();
        tokio::spawn(connection);
        client.batch_execute(FORGET_SETTINGS).await.unwrap();
    });
    let mut commit =
        |number| lane.commit(&WriteBatch { number, sets: vec![set(&romeo(), vec![append(number, "x")])] });
    assert_eq!(commit(1), []);
    let refused = commit(2);
    assert_matches!(&*refused, [(_, why)] if why.to_string().contains("pool_mode = session"));
}
