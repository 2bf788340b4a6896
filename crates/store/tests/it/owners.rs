//! Owners listed by their marks: a case of the conformance suite.

use crate::engines::*;
use stentor_engine::{CHECKED, Collection, Expect, Key, LOG, LogId, QUIET, Slot, Write};
use stentor_store::{Backend, Having, List, Mark, MemoryBackend, OwnedRow, Owner, Reader};
use stentor_xmpp::BareJid;

const ACCOUNT: Collection = Collection("account");
const ONLINE: Collection = Collection("online");
const OCCUPANTS: Collection = Collection("occupants");

pub(crate) fn cases(bench: &mut Bench) {
    reasons_to_load(bench);
    old_entries(bench);
    accounts(bench);
    by_slot(bench);
    assert_marks_follow_rows(bench.name, &*bench.backend().reader());
}

/// A whole list, read in pages of two.
pub(crate) fn listed(reader: &dyn Reader, list: &List) -> Vec<String> {
    let mut marks: Vec<Mark> = Vec::new();
    loop {
        let page = reader.marks(list, marks.last(), 2).unwrap();
        let is_last = page.len() < 2;
        marks.extend(page);
        if is_last {
            return marks.into_iter().map(|mark| mark.owner.address.into()).collect();
        }
    }
}

pub(crate) fn everywhere(having: Having) -> List {
    List::InSlots(having, Slot::all().collect())
}

/// Compares all lists with those of a store into which the same rows are restored, in the opposite order.
pub(crate) fn assert_marks_follow_rows(name: &str, reader: &dyn Reader) {
    let mut rows: Vec<OwnedRow> = Vec::new();
    let all = reader.rows(&mut |row| {
        rows.push(row);
        true
    });
    all.unwrap();
    let mut addresses: Vec<Box<str>> = rows.iter().map(|row| row.owner.address.clone()).collect();
    addresses.dedup();
    let mut lists = vec![List::Accounts, List::Due(u32::MAX)];
    lists.extend([Having::Online, Having::Occupants, Having::Resting, Having::Sending].map(everywhere));
    for address in addresses {
        let domain: Box<str> = address.rsplit('@').next().unwrap().into();
        let more = [
            List::AccountsOf(domain.clone()),
            List::Before { domain, day: u32::MAX },
            List::Lookalikes(address),
        ];
        lists.extend(more.into_iter().filter(|list| !lists.contains(list)).collect::<Vec<_>>());
    }
    let mut expected = MemoryBackend::new();
    expected.restore(rows.into_iter().rev().collect()).unwrap();
    for list in lists {
        assert_eq!(listed(reader, &list), listed(&expected, &list), "{name}: {list:?}");
    }
}

fn add(collection: Collection, key: &str) -> Write {
    put(collection, key, "{}", Expect::Any)
}

fn room(address: &str) -> Key {
    Key::Room(BareJid::parse(address).unwrap())
}

fn of_day(day: u64) -> u64 {
    (day * 86_400_000) << LogId::SERIAL_BITS
}

fn reasons_to_load(bench: &mut Bench) {
    use Having::{Occupants, Online, Resting, Sending};
    let owner = user("a@load.org");
    let steps: [(Vec<Write>, &[Having]); _] = [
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
        (vec![add(LOG, QUIET)], &[]),
        (vec![append(5, "v")], &[]),
        (vec![delete(LOG, QUIET), add(ONLINE, "x")], &[Online, Sending]),
        // An entry that retention has checked may still have to be sent.
        (vec![put(LOG, CHECKED, r#"{"v":1,"before":6}"#, Expect::Any)], &[Online, Sending]),
        (vec![Write::Erase], &[]),
        // A removed account sends its last mail.
        (vec![add(ACCOUNT, "credentials"), add(LOG, QUIET), append(1, "v")], &[]),
        (vec![Write::Erase, append(2, "v")], &[Sending]),
        (vec![remove(2)], &[]),
    ];
    for (writes, expected) in steps {
        bench.write(&owner, writes.clone());
        let reader = bench.backend().reader();
        let is_listed = |having: &Having| !listed(&*reader, &everywhere(*having)).is_empty();
        let found: Vec<Having> =
            [Online, Occupants, Resting, Sending].into_iter().filter(is_listed).collect();
        assert_eq!(found, expected, "{}: after {writes:?}", bench.name);
    }
}

fn old_entries(bench: &mut Bench) {
    let checked = |day| put(LOG, CHECKED, &format!(r#"{{"v":1,"before":{}}}"#, of_day(day)), Expect::Any);
    let config = |value| put(Collection("room"), "config", value, Expect::Any);
    let (hall, juliet) = (room("hall@rooms.old.org"), user("juliet@old.org"));
    // The owner, its writes, the day of its oldest entry, and the day on which a room's own limit ends for that entry.
    for (owner, writes, oldest, due) in [
        (&juliet, vec![add(ACCOUNT, "credentials")], None, None),
        (&juliet, vec![append(of_day(10), "v"), append(of_day(12), "v")], Some(10), None),
        (&juliet, vec![append(of_day(14), "v")], Some(10), None),
        (&juliet, vec![remove(of_day(10)), checked(13)], Some(14), None),
        (&juliet, vec![checked(15)], None, None),
        (&juliet, vec![append(of_day(16), "v")], Some(16), None),
        (&juliet, vec![delete(LOG, CHECKED)], Some(12), None),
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
        bench.write(owner, writes.clone());
        let reader = bench.backend().reader();
        let last_day_without = |list: &dyn Fn(u32) -> List| {
            (0..20).find(|day| listed(&*reader, &list(day + 1)) == [owner.jid().as_str()])
        };
        let before = |day| List::Before { domain: owner.jid().domain().into(), day };
        let found = (last_day_without(&before), last_day_without(&List::Due));
        assert_eq!(found, (oldest, due), "{}: after {writes:?}", bench.name);
    }
    bench.write(&juliet, vec![Write::Erase]);
}

fn accounts(bench: &mut Bench) {
    let long = format!("{}@b.org", "x".repeat(900));
    for address in
        ["bob@b.org", "a@b.org", "a@b.orga", "é@b.org", "gone@b.org", "bob@a.org", &long, "b@b.org"]
    {
        bench.write(&user(address), vec![add(ACCOUNT, "credentials")]);
    }
    bench.write(&user("gone@b.org"), vec![Write::Erase]);
    bench.write(&user("b@b.org"), vec![Write::Erase, add(ACCOUNT, "credentials")]);
    bench.write(&user("bob@b.org"), vec![add(ACCOUNT, "credentials")]);
    bench.write(&user("none@b.org"), vec![add(ROSTER, "x")]);
    let refused = vec![add(ACCOUNT, "credentials"), put(ROSTER, "x", "v", Expect::Version(7))];
    assert_eq!(bench.commit(vec![set(&user("refused@b.org"), refused)]).len(), 1);
    bench.reopen();
    let reader = bench.backend().reader();
    for (list, expected) in [
        (List::Accounts, &["a@b.org", "a@b.orga", "b@b.org", "bob@a.org", "bob@b.org", &long, "é@b.org"][..]),
        (List::AccountsOf("b.org".into()), &["a@b.org", "b@b.org", "bob@b.org", &long, "é@b.org"]),
        (List::AccountsOf("b.or".into()), &[]),
        (List::Lookalikes("b0b@b.org".into()), &["bob@b.org"]),
        (List::Lookalikes("b@b.org".into()), &["b@b.org"]),
        (List::Lookalikes("b0b@b.orga".into()), &[]),
        (List::Lookalikes("g0ne@b.org".into()), &[]),
        (List::Lookalikes("refused@b.org".into()), &[]),
    ] {
        assert_eq!(listed(&*reader, &list), expected, "{}: {list:?}", bench.name);
    }
    for list in [List::Accounts, List::AccountsOf("b.org".into())] {
        let page = reader.marks(&list, Some(&list.position(Owner::from(&user("c@c.org")))), 1).unwrap();
        assert_eq!(*page[0].owner.address, long, "{}: {list:?}", bench.name);
        assert_eq!(reader.marks(&list, None, 0).unwrap(), [], "{}", bench.name);
    }
}

fn by_slot(bench: &mut Bench) {
    let mut owners: Vec<Key> = (0..40).map(|n| user(&format!("u{n:02}@example.net"))).collect();
    assert_eq!(bench.commit(owners.iter().map(|owner| set(owner, vec![add(ONLINE, "x")])).collect()), []);
    owners.sort_by_key(|owner| (owner.slot(), owner.clone()));
    let single = owners.iter().rev().step_by(2).map(Key::slot).collect();
    let runs = Slot::all().filter(|slot| slot.number() % 300 < 100).collect();
    for slots in [single, runs, Vec::new()] {
        let expected = owners.iter().filter(|owner| slots.contains(&owner.slot()));
        let expected: Vec<&str> = expected.map(|owner| owner.jid().as_str()).collect();
        let list = List::InSlots(Having::Online, slots.into());
        assert_eq!(listed(&*bench.backend().reader(), &list), expected, "{}", bench.name);
    }
}
