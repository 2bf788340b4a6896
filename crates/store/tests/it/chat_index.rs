//! The two indexes by which PostgreSQL finds the entries with a contact.

use crate::databases::StoreTestDatabase;
use crate::engines::{EngineFixture, append_of, between, is_log, user};
use crate::migrations::{execute, one_row};
use crate::postgres::PostgresTestServer;
use stentor_engine::FormatLevel;
use stentor_store::raise_old_store;

/// Gives new tables the index that they had up to format level 3.
pub(crate) const INDEX_OF_LEVEL_3: &str = "DROP INDEX log_by_chat; CREATE INDEX log_by_contact ON log (owner, contact, id) WHERE contact IS NOT NULL";

const INDEXES: &str = "SELECT string_agg(indexname, ' ') FROM pg_indexes \
                       WHERE schemaname = current_schema AND indexname LIKE 'log_by_%'";

#[test]
#[ignore = "needs PostgreSQL"]
fn upgrade_replaces_the_index_only_of_an_empty_log() {
    let server = PostgresTestServer::shared();
    let config = server.config();
    let database = StoreTestDatabase::Postgres(config.clone(), server.address().to_owned());
    let mut engine_fixture = EngineFixture::with_database(database);
    let format = engine_fixture.backend().reader().format();
    let indexes = || one_row(server, &config, INDEXES).get::<_, String>(0);
    let indexes_after_upgrade = || {
        format.set_level(FormatLevel::new(3)).unwrap();
        execute(server, &config, INDEX_OF_LEVEL_3);
        raise_old_store(&*format).unwrap();
        indexes()
    };
    assert_eq!(indexes(), "log_by_chat", "a new store");
    assert_eq!(indexes_after_upgrade(), "log_by_chat", "an empty log");
    crate::log::contacts(&mut engine_fixture);
    assert_eq!(indexes_after_upgrade(), "log_by_contact", "a log with entries");
}

/// The hash is that of the owner's address followed by the contact.
#[test]
#[ignore = "needs PostgreSQL"]
fn chats_with_the_same_hash_stay_apart() {
    let mut engine_fixture = EngineFixture::postgres(PostgresTestServer::shared());
    let chats = [("a@example.org", "b@example.org", 1), ("a@example.or", "gb@example.org", 2)];
    for (owner, contact, id) in chats {
        engine_fixture.write(&user(owner), vec![append_of(id, Some(contact), owner)]);
    }
    for (owner, contact, id) in chats {
        let query = between(Some(contact), (0, 9), false, 9);
        engine_fixture.check("the same hash", &user(owner), query, is_log(&[(id, owner)]));
    }
}
