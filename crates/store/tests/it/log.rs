//! Logs, searched by contact or for unsettled entries: cases of the conformance suite.

use crate::engines::*;
use stentor_engine::{LogId, StoreQuery, StoreWrite};
use stentor_store::limits::LOG_ID_MAX;

pub(crate) fn contacts(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let juliet = Some("juliet@example.org");
    let nurse = Some("juliet@example.orgs");
    let entries = [(1, juliet), (2, nurse), (300, juliet), (301, None), (70_000, juliet), (70_001, juliet)];
    for (id, contact) in entries {
        engine_fixture.write(&romeo, vec![append_of(id, contact, "v")]);
    }
    engine_fixture.write(&user("nurse@example.org"), vec![append_of(5, juliet, "another's")]);
    for _ in 0..2 {
        for (query, expected) in [
            (between(juliet, (0, LOG_ID_MAX), false, 9), &[1, 300, 70_000, 70_001][..]),
            (between(juliet, (0, LOG_ID_MAX), true, 9), &[70_001, 70_000, 300, 1]),
            (between(juliet, (0, LOG_ID_MAX), true, 2), &[70_001, 70_000]),
            (between(juliet, (1, 70_001), false, 9), &[300, 70_000]),
            (between(juliet, (1, 70_001), true, 1), &[70_000]),
            (between(juliet, (299, 301), false, 9), &[300]),
            (between(juliet, (300, 300), false, 9), &[]),
            (between(juliet, (300, 1), true, 9), &[]),
            (between(juliet, (0, LOG_ID_MAX), false, 0), &[]),
            (between(nurse, (0, LOG_ID_MAX), false, 9), &[2]),
            (between(Some("juliet"), (0, LOG_ID_MAX), false, 9), &[]),
            (between(None, (0, LOG_ID_MAX), false, 3), &[1, 2, 300]),
            (between(None, (1, 70_001), true, 9), &[70_000, 301, 300, 2]),
            (between(None, (2, 300), false, 9), &[]),
            (between(None, (300, 2), false, 9), &[]),
        ] {
            let expected: Vec<_> = expected.iter().map(|id| (*id, "v")).collect();
            engine_fixture.check("by contact", &romeo, query, is_log(&expected));
        }
        engine_fixture.reopen();
    }
    engine_fixture.write(&romeo, vec![amend(300, "w"), remove(70_000)]);
    engine_fixture.reopen();
    let all = || between(juliet, (0, LOG_ID_MAX), false, 9);
    engine_fixture.check(
        "amended and removed",
        &romeo,
        all(),
        is_log(&[(1, "v"), (300, "w"), (70_001, "v")]),
    );
    engine_fixture.write(&romeo, vec![StoreWrite::Erase, append_of(1, nurse, "after")]);
    engine_fixture.check("erased", &romeo, all(), is_log(&[]));
    engine_fixture.check("another's", &user("nurse@example.org"), all(), is_log(&[(5, "another's")]));
}

pub(crate) fn open_entries(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    engine_fixture.write(&romeo, (1..=9).map(|id| append(id, "v")).collect());
    let mut check = |runs: Option<&[(u64, u64)]>, limit, expected: &[u64]| {
        engine_fixture.write(&romeo, runs.map(open).into_iter().collect());
        let expected: Vec<_> = expected.iter().map(|id| (*id, "v")).collect();
        engine_fixture.check("open", &romeo, StoreQuery::LogOpen { limit }, is_log(&expected));
    };
    let end = LogId::END.0;
    check(None, 99, &[1, 2, 3, 4, 5, 6, 7, 8, 9]);
    check(None, 2, &[1, 2]);
    check(Some(&[(2, 2), (4, 5), (8, end)]), 99, &[2, 4, 5, 8, 9]);
    check(None, 4, &[2, 4, 5, 8]);
    check(Some(&[(10, end)]), 99, &[]);
    check(Some(&[]), 99, &[]);
    engine_fixture.write(&romeo, vec![open(&[(10, end)]), append(10, "v")]);
    engine_fixture.reopen();
    engine_fixture.check(
        "what comes is open",
        &romeo,
        StoreQuery::LogOpen { limit: 9 },
        is_log(&[(10, "v")]),
    );
}
