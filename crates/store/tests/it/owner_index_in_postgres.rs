//! The cost of the owner index in PostgreSQL, in rows that its plans read, and its migration.

use crate::migrations::{execute, of_version_1, on_tables, one_row};
use crate::owners::{everywhere, listed};
use crate::postgres::PostgresTestServer;
use stentor_store::limits::MIGRATED_OWNERS_MAX;
use stentor_store::postgres::{PostgresConfig, PostgresStore};
use stentor_store::{OwnerList, PreloadReason};

const INDEX_ENTRIES: &str = include_str!("../../src/postgres/sql/marks.sql");
const ACCOUNTS: &str = include_str!("../../src/postgres/sql/accounts.sql");

/// SQL that creates `idle` accounts with a message of day 100, and ten in another domain that are online and have an
/// older one.
fn accounts(idle: u32) -> String {
    format!(
        "INSERT INTO owners (owner, name, slot, tail)
             SELECT name, name, n % 4096, (day * 86400000::bigint) << 10 FROM generate_series(1, {idle} + 10) AS n,
             LATERAL (SELECT CASE WHEN n > {idle} THEN 5 ELSE 100 END AS day) AS d,
             convert_to('uu' || n || CASE day WHEN 5 THEN '@b.org' ELSE '@a.org' END, 'UTF8') AS name;
         INSERT INTO log (owner, id, value) SELECT owner, tail, 'v' FROM owners;
         INSERT INTO records (owner, collection, key, version, value)
             SELECT owner, 'account'::bytea, 'credentials'::bytea, 1, '{{}}'::bytea FROM owners
             UNION ALL SELECT owner, 'log', 'quiet', 1, '{{}}' FROM owners
             UNION ALL SELECT owner, 'online', 'x', 1, '{{}}' FROM owners WHERE owner LIKE '%@b.org';"
    )
}

/// Runs a statement with the planner's settings of the store. Returns the rows and index entries that it has read, and
/// its calls of functions.
fn cost(server: &PostgresTestServer, config: &PostgresConfig, sql: &str) -> (i64, i64) {
    on_tables(server, config, async |client| {
        let settings = "SET plan_cache_mode = force_generic_plan; SET jit = off; SET enable_seqscan = off; \
                        SET enable_hashjoin = off; SET enable_mergejoin = off; SET track_functions = pl; BEGIN";
        client.batch_execute(settings).await.unwrap();
        client.batch_execute(sql).await.unwrap();
        let counts = "SELECT sum(pg_stat_get_xact_tuples_returned(oid))::bigint, \
                          (SELECT coalesce(sum(calls), 0)::bigint FROM pg_stat_xact_user_functions) \
                      FROM pg_class WHERE relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = current_schema)";
        let row = client.query_one(counts, &[]).await.unwrap();
        client.batch_execute("ROLLBACK").await.unwrap();
        (row.get(0), row.get(1))
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn plans_read_no_idle_account() {
    let server = PostgresTestServer::shared();
    let page = |start: &str, end: &str| {
        format!(
            "PREPARE page AS {INDEX_ENTRIES}; EXECUTE page(ARRAY[{start}]::bytea[], ARRAY[{end}]::bytea[], 20)"
        )
    };
    let put =
        |collection| format!("INSERT INTO records VALUES ('uu7@a.org', '{collection}', 'x', NULL, 1, '')");
    let message = "INSERT INTO owners VALUES ('uu7@a.org', '', 7, 1e18) ON CONFLICT (owner) DO UPDATE SET tail = excluded.tail; \
                   INSERT INTO log VALUES ('uu7@a.org', 1e18, 'v')";
    // The statement, the maximum number of rows that it may read, and whether it may call a function.
    let statements = [
        (page(r"'o\000\000'", r"'o\017\377\377'"), 10, false),
        (page(r"'s\000\000', 's\001\000'", r"'s\000\007\377', 's\017\377\377'"), 0, false),
        (page(r"'db.org\000'", r"'db.org\000\377'"), 10, false),
        (page(r"'da.org\000uu1'", r"'da.org\000\377'"), 20, false),
        (page(r"'ea.org\000\000\000\000\000'", r"'ea.org\000\000\000\000\143\377'"), 0, false),
        (format!("PREPARE page AS {ACCOUNTS}; EXECUTE page('uu1', 20)"), 20, false),
        (format!("{message}; {}", put("seen")), 2, false),
        (put("online"), 4, true),
        ("DELETE FROM records WHERE owner = 'uu7@a.org' AND collection = 'log'".to_owned(), 12, true),
        ("DELETE FROM log WHERE owner = 'uu7@a.org'".to_owned(), 4, true),
    ];
    for idle in [100, 3_000] {
        let config = of_version_1(server, &accounts(idle));
        PostgresStore::open(&config).unwrap();
        // Before and after the database has statistics. Vacuum also removes the old versions of rows.
        for upkeep in ["VACUUM owners", "VACUUM ANALYZE owners, marks, records, log"] {
            execute(server, &config, upkeep);
            for (sql, rows_max, may_call) in &statements {
                let (rows, calls) = cost(server, &config, sql);
                assert!(
                    rows <= *rows_max && (calls > 0) == *may_call,
                    "{idle}: {rows} rows, {calls} calls: {sql}"
                );
            }
        }
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn interrupted_migration_continues() {
    let server = PostgresTestServer::shared();
    let idle = MIGRATED_OWNERS_MAX + 200;
    // The last batch fails at its last owner, whose row the migration changes.
    let failing_trigger = "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'interrupted'; END $$;
                 CREATE TRIGGER fault BEFORE UPDATE ON owners FOR EACH ROW WHEN (NEW.owner = 'uu9@a.org') EXECUTE FUNCTION fail()";
    let config = of_version_1(server, &(accounts(idle) + failing_trigger));
    let failure = PostgresStore::open(&config).map(|_| ()).unwrap_err().to_string();
    assert!(failure.contains("interrupted"), "{failure}");
    let state =
        one_row(server, &config, "SELECT done, (SELECT count(*) FROM marks WHERE kind = 'd') FROM unmarked");
    assert_eq!([state.get::<_, i64>(0), state.get(1)], [i64::from(MIGRATED_OWNERS_MAX); 2]);
    execute(
        server,
        &config,
        "DROP TRIGGER fault ON owners; UPDATE marks SET place = place || 'x' WHERE kind = 'k'",
    );

    // Several members start at the same time. They leave the first batch alone.
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| PostgresStore::open(&config).unwrap());
        }
    });
    let untouched =
        one_row(server, &config, "SELECT count(*) FROM marks WHERE kind = 'k' AND length(place) > 16");
    assert_eq!(untouched.get::<_, i64>(0), i64::from(MIGRATED_OWNERS_MAX));
    let reader = PostgresStore::open(&config).unwrap().open_standalone().unwrap().reader();
    assert_eq!(reader.index_entries(&OwnerList::Accounts, None, 9_999).unwrap().len(), idle as usize + 10);
    assert_eq!(listed(&*reader, &everywhere(PreloadReason::Online)).len(), 10);
    assert_eq!(listed(&*reader, &OwnerList::Lookalikes("u9@a.org".into())), ["u9@a.org"]);
}
