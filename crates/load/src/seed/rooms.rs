//! The rooms of a data set, and their directory. The account with a room's number owns it.

use std::io::{self, Write};

use super::Plan;
use super::backup::{Backup, Entry, Owner, hex, random};

/// The number of people who have written in an active room.
const WRITERS: u32 = 5;
const LISTING: &str = r#"{"is_public":true,"is_open":true}"#;
/// The directory also lists rooms by their number of occupants, which it counts down from this.
const EMPTY_RANK: u32 = 99_999;

fn address(plan: &Plan, number: u32) -> String {
    format!("room{number}@rooms.{}", plan.options.domain)
}

pub(super) fn write(plan: &Plan, backup: &mut Backup<impl Write>) -> io::Result<()> {
    for number in 0..plan.options.rooms {
        let room = address(plan, number);
        let owner = Owner('r', &room);
        backup.record(owner, "affiliations", &plan.account(number), r#"{"v":1,"affiliation":"owner"}"#)?;
        backup.record(owner, "room", "config", r#"{"v":1,"is_persistent":true,"is_public":true}"#)?;
        let (at, secret) = (plan.now, hex(&random::<32>()?));
        let founded = format!(r#"{{"v":1,"at":{at},"is_locked":false,"secret":"{secret}"}}"#);
        backup.record(owner, "room", "founded", &founded)?;
        let history = plan.messages(plan.messages_of_service(number)).map(|(n, at, text)| {
            let writer = n % WRITERS;
            let by = plan.account(number + writer);
            let message =
                format!("<message from='{room}/n{writer}' type='groupchat' id='seed-{n}'><body>{text}</body></message>");
            Entry { at, way: format!("way='said' by='{by}'"), contact: by, message }
        });
        backup.archive(owner, history)?;
        backup.progress("rooms", number, plan.options.rooms);
    }
    Ok(())
}

pub(super) fn write_directory(plan: &Plan, backup: &mut Backup<impl Write>) -> io::Result<()> {
    let service = format!("rooms.{}", plan.options.domain);
    let owner = Owner('s', &service);
    backup.directory(owner, plan.options.rooms)?;
    for number in 0..plan.options.rooms {
        let room = address(plan, number);
        backup.record(owner, "listed", &room, LISTING)?;
        backup.record(owner, "public", &room, LISTING)?;
        backup.record(owner, "ranked", &format!("{EMPTY_RANK} {room}"), LISTING)?;
        backup.record(owner, "words", &format!("room{number} {room}"), "")?;
        backup.progress("rooms in the directory", number, plan.options.rooms);
    }
    Ok(())
}
