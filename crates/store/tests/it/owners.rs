//! Owners listed from the owner index: a case of the conformance suite.

use crate::engines::*;
use stentor_engine::{
    CHECKED_RECORD, Collection, EntityKey, IDLE_RECORD, LOG, LogId, Precondition, Slot, StoreWrite,
};
use stentor_store::{
    IndexEntry, MemoryBackend, OwnedRow, OwnerList, PreloadReason, RowOwner, StoreBackend, StoreReader,
};
use stentor_xmpp::BareJid;

const ACCOUNT: Collection = Collection("account");
const ONLINE: Collection = Collection("online");
const OCCUPANTS: Collection = Collection("occupants");

pub(crate) fn cases(engine_fixture: &mut EngineFixture) {
    reasons_to_load(engine_fixture);
    old_entries(engine_fixture);
    accounts(engine_fixture);
    by_slot(engine_fixture);
    assert_index_matches_rows(engine_fixture.name, &*engine_fixture.backend().reader());
}

/// A whole list, read in pages of two.
pub(crate) fn listed(reader: &dyn StoreReader, list: &OwnerList) -> Vec<String> {
    let mut index_entries: Vec<IndexEntry> = Vec::new();
    loop {
        let page = reader.index_entries(list, index_entries.last(), 2).unwrap();
        let is_last = page.len() < 2;
        index_entries.extend(page);
        if is_last {
            return index_entries.into_iter().map(|index_entry| index_entry.owner.address.into()).collect();
        }
    }
}

pub(crate) fn everywhere(reason: PreloadReason) -> OwnerList {
    OwnerList::InSlots(reason, Slot::all().collect())
}

/// Compares all lists with those of a store into which the same rows are restored, in the opposite order.
pub(crate) fn assert_index_matches_rows(name: &str, reader: &dyn StoreReader) {
    let mut rows: Vec<OwnedRow> = Vec::new();
    let all = reader.rows(&mut |row| {
        rows.push(row);
        true
    });
    all.unwrap();
    let mut addresses: Vec<Box<str>> = rows.iter().map(|row| row.owner.address.clone()).collect();
    addresses.dedup();
    let mut lists = vec![OwnerList::Accounts, OwnerList::Expired(u32::MAX)];
    lists.extend(
        [PreloadReason::Online, PreloadReason::Occupants, PreloadReason::Resting, PreloadReason::Sending]
            .map(everywhere),
    );
    for address in addresses {
        let domain: Box<str> = address.rsplit('@').next().unwrap().into();
        let more = [
            OwnerList::AccountsOf(domain.clone()),
            OwnerList::Before { domain, day: u32::MAX },
            OwnerList::Lookalikes(address),
        ];
        lists.extend(more.into_iter().filter(|list| !lists.contains(list)).collect::<Vec<_>>());
    }
    let mut expected = MemoryBackend::new();
    expected.restore(rows.into_iter().rev().collect()).unwrap();
    for list in lists {
        assert_eq!(listed(reader, &list), listed(&expected, &list), "{name}: {list:?}");
    }
}

fn add(collection: Collection, key: &str) -> StoreWrite {
    put(collection, key, "{}", Precondition::Any)
}

fn room(address: &str) -> EntityKey {
    EntityKey::Room(BareJid::parse(address).unwrap())
}

fn of_day(day: u64) -> u64 {
    (day * 86_400_000) << LogId::SERIAL_BITS
}

fn reasons_to_load(engine_fixture: &mut EngineFixture) {
    use PreloadReason::{Occupants, Online, Resting, Sending};
    let owner = user("a@load.org");
    let steps: [(Vec<StoreWrite>, &[PreloadReason]); _] = [
        (vec![add(Collection("onlinex"), "x"), add(ROSTER, "x")], &[]),
        (vec![add(ONLINE, "x"), add(ONLINE, "y")], &[Online]),
        (vec![delete(ONLINE, "x"), add(OCCUPANTS, "")], &[Online, Occupants]),
        (vec![delete(ONLINE, "y"), add(ONLINE, "z"), delete(OCCUPANTS, "")], &[Online]),
        (vec![delete(ONLINE, "z"), add(Collection("resting"), "x")], &[Resting]),
        (vec![delete(Collection("resting"), "x"), append(1, "v"), remove(1)], &[]),
        (vec![append(2, "v"), append(3, "v")], &[Sending]),
        (vec![remove(2)], &[Sending]),
        (vec![remove(3)], &[]),
        (vec![append(4, "v")], &[Sending]),
        (vec![add(LOG, IDLE_RECORD)], &[]),
        (vec![append(5, "v")], &[]),
        (vec![delete(LOG, IDLE_RECORD), add(ONLINE, "x")], &[Online, Sending]),
        // An entry that retention has checked may still have to be sent.
        (vec![put(LOG, CHECKED_RECORD, r#"{"v":1,"before":6}"#, Precondition::Any)], &[Online, Sending]),
        (vec![StoreWrite::Erase], &[]),
        // A removed account sends its last reliable message.
        (vec![add(ACCOUNT, "credentials"), add(LOG, IDLE_RECORD), append(1, "v")], &[]),
        (vec![StoreWrite::Erase, append(2, "v")], &[Sending]),
        (vec![remove(2)], &[]),
    ];
    for (writes, expected) in steps {
        engine_fixture.write(&owner, writes.clone());
        let reader = engine_fixture.backend().reader();
        let is_listed = |reason: &PreloadReason| !listed(&*reader, &everywhere(*reason)).is_empty();
        let found: Vec<PreloadReason> =
            [Online, Occupants, Resting, Sending].into_iter().filter(is_listed).collect();
        assert_eq!(found, expected, "{}: after {writes:?}", engine_fixture.name);
    }
}

fn old_entries(engine_fixture: &mut EngineFixture) {
    let checked =
        |day| put(LOG, CHECKED_RECORD, &format!(r#"{{"v":1,"before":{}}}"#, of_day(day)), Precondition::Any);
    let config = |value| put(Collection("room"), "config", value, Precondition::Any);
    let hall = room("hall@rooms.old.org");
    let juliet = user("juliet@old.org");
    // The owner, its writes, the day of its oldest entry, and the day on which a room's own limit ends for that entry.
    for (owner, writes, oldest, due) in [
        (&juliet, vec![add(ACCOUNT, "credentials")], None, None),
        (&juliet, vec![append(of_day(10), "v"), append(of_day(12), "v")], Some(10), None),
        (&juliet, vec![append(of_day(14), "v")], Some(10), None),
        (&juliet, vec![remove(of_day(10)), checked(13)], Some(14), None),
        (&juliet, vec![checked(15)], None, None),
        (&juliet, vec![append(of_day(16), "v")], Some(16), None),
        (&juliet, vec![delete(LOG, CHECKED_RECORD)], Some(12), None),
        (&hall, vec![config(r#"{"v":1,"archive_days":0}"#), append(of_day(10), "v")], Some(10), None),
        (
            &hall,
            vec![config(r#"{"v":1,"name":",\"archive_days\":1,","archive_days":3}"#)],
            Some(10),
            Some(13),
        ),
        (&hall, vec![append(of_day(11), "v"), remove(of_day(10))], Some(11), Some(14)),
        (&hall, vec![config("\0damaged")], Some(11), None),
        (&hall, vec![config(r#"{"archive_days":5,"v":1}"#)], Some(11), Some(16)),
    ] {
        engine_fixture.write(owner, writes.clone());
        let reader = engine_fixture.backend().reader();
        let last_day_without = |list: &dyn Fn(u32) -> OwnerList| {
            (0..20).find(|day| listed(&*reader, &list(day + 1)) == [owner.jid().as_str()])
        };
        let before = |day| OwnerList::Before { domain: owner.jid().domain().into(), day };
        let found = (last_day_without(&before), last_day_without(&OwnerList::Expired));
        assert_eq!(found, (oldest, due), "{}: after {writes:?}", engine_fixture.name);
    }
    engine_fixture.write(&juliet, vec![StoreWrite::Erase]);
}

fn accounts(engine_fixture: &mut EngineFixture) {
    let long = format!("{}@b.org", "x".repeat(900));
    for address in
        ["bob@b.org", "a@b.org", "a@b.orga", "é@b.org", "gone@b.org", "bob@a.org", &long, "b@b.org"]
    {
        engine_fixture.write(&user(address), vec![add(ACCOUNT, "credentials")]);
    }
    engine_fixture.write(&user("gone@b.org"), vec![StoreWrite::Erase]);
    engine_fixture.write(&user("b@b.org"), vec![StoreWrite::Erase, add(ACCOUNT, "credentials")]);
    engine_fixture.write(&user("bob@b.org"), vec![add(ACCOUNT, "credentials")]);
    engine_fixture.write(&user("none@b.org"), vec![add(ROSTER, "x")]);
    let refused = vec![add(ACCOUNT, "credentials"), put(ROSTER, "x", "v", Precondition::Version(7))];
    assert_eq!(engine_fixture.commit(vec![set(&user("refused@b.org"), refused)]).len(), 1);
    engine_fixture.reopen();
    let reader = engine_fixture.backend().reader();
    for (list, expected) in [
        (
            OwnerList::Accounts,
            &["a@b.org", "a@b.orga", "b@b.org", "bob@a.org", "bob@b.org", &long, "é@b.org"][..],
        ),
        (OwnerList::AccountsOf("b.org".into()), &["a@b.org", "b@b.org", "bob@b.org", &long, "é@b.org"]),
        (OwnerList::AccountsOf("b.or".into()), &[]),
        (OwnerList::Lookalikes("b0b@b.org".into()), &["bob@b.org"]),
        (OwnerList::Lookalikes("b@b.org".into()), &["b@b.org"]),
        (OwnerList::Lookalikes("b0b@b.orga".into()), &[]),
        (OwnerList::Lookalikes("g0ne@b.org".into()), &[]),
        (OwnerList::Lookalikes("refused@b.org".into()), &[]),
    ] {
        assert_eq!(listed(&*reader, &list), expected, "{}: {list:?}", engine_fixture.name);
    }
    for list in [OwnerList::Accounts, OwnerList::AccountsOf("b.org".into())] {
        let page =
            reader.index_entries(&list, Some(&list.position(RowOwner::from(&user("c@c.org")))), 1).unwrap();
        assert_eq!(*page[0].owner.address, long, "{}: {list:?}", engine_fixture.name);
        assert_eq!(reader.index_entries(&list, None, 0).unwrap(), [], "{}", engine_fixture.name);
    }
}

fn by_slot(engine_fixture: &mut EngineFixture) {
    let mut owners: Vec<EntityKey> = (0..40).map(|n| user(&format!("u{n:02}@example.net"))).collect();
    assert_eq!(
        engine_fixture.commit(owners.iter().map(|owner| set(owner, vec![add(ONLINE, "x")])).collect()),
        []
    );
    owners.sort_by_key(|owner| (owner.slot(), owner.clone()));
    let single = owners.iter().rev().step_by(2).map(EntityKey::slot).collect();
    let runs = Slot::all().filter(|slot| slot.number() % 300 < 100).collect();
    for slots in [single, runs, Vec::new()] {
        let expected = owners.iter().filter(|owner| slots.contains(&owner.slot()));
        let expected: Vec<&str> = expected.map(|owner| owner.jid().as_str()).collect();
        let list = OwnerList::InSlots(PreloadReason::Online, slots.into());
        assert_eq!(listed(&*engine_fixture.backend().reader(), &list), expected, "{}", engine_fixture.name);
    }
}
