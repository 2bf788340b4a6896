//! The rooms of a data set, and their directory. The account with a room's number owns it.

use std::collections::BTreeSet;
use std::io::{self, Write};

use super::SeedPlan;
use super::backup::{SeedBackupWriter, SeedMessage, SeedOwner, hex, random};

/// The number of people who have written in an active room.
const WRITERS: u32 = 5;
/// The first format level at which accounts know the rooms in which they have written.
pub(super) const AUTHORS_LEVEL: u32 = 7;
/// The first format level at which an export also waits for a search of imported data.
const FORMER_USERS_LEVEL: u32 = 8;
const LISTING: &str = r#"{"is_public":true,"is_open":true}"#;
/// The directory also lists rooms by their number of occupants, which it counts down from this.
const EMPTY_RANK: u32 = 99_999;

fn address(plan: &SeedPlan, number: u32) -> String {
    format!("room{number}@rooms.{}", plan.options.domain)
}

pub(super) fn write(plan: &SeedPlan, backup: &mut SeedBackupWriter<impl Write>) -> io::Result<()> {
    for number in 0..plan.options.rooms {
        let room = address(plan, number);
        let owner = SeedOwner('r', &room);
        backup.write_record(
            owner,
            "affiliations",
            &plan.account(number),
            r#"{"v":1,"affiliation":"owner"}"#,
        )?;
        backup.write_record(owner, "room", "config", r#"{"v":1,"is_persistent":true,"is_public":true}"#)?;
        let at = plan.now;
        let secret = hex(&random::<32>()?);
        let founded = format!(r#"{{"v":1,"at":{at},"is_locked":false,"secret":"{secret}"}}"#);
        backup.write_record(owner, "room", "founded", &founded)?;
        let history = plan.messages(plan.messages_of_service(number)).map(|(n, at, text)| {
            let writer = n % WRITERS;
            let by = plan.account(number + writer);
            let message =
                format!("<message from='{room}/n{writer}' type='groupchat' id='seed-{n}'><body>{text}</body></message>");
            SeedMessage { at, direction: format!("way='said' by='{by}'"), contact: by, message }
        });
        backup.write_archive(owner, history)?;
        backup.progress("rooms", number, plan.options.rooms);
    }
    Ok(())
}

/// The rooms in which the account with this number may have written.
pub(super) fn written_by(plan: &SeedPlan, number: u32) -> BTreeSet<String> {
    let accounts = plan.options.accounts;
    let first_rooms = (0..WRITERS).map(|writer| (number + accounts - writer % accounts) % accounts);
    let rooms = first_rooms.flat_map(|first| (first..plan.options.rooms).step_by(accounts as usize));
    rooms.map(|room| address(plan, room)).collect()
}

/// Says that the accounts have [their rooms](written_by), so that the server does not search all rooms at its start.
pub(super) fn write_authors_record(
    plan: &SeedPlan,
    backup: &mut SeedBackupWriter<impl Write>,
) -> io::Result<()> {
    if plan.options.format_level < AUTHORS_LEVEL {
        return Ok(());
    }
    let record = format!(r#"{{"v":1,"hosts":["{}"]}}"#, plan.options.domain);
    let registry = SeedOwner('s', "+admin@stentor.invalid");
    backup.write_record(registry, "registry", "authors", &record)?;
    if plan.options.format_level >= FORMER_USERS_LEVEL {
        backup.write_record(registry, "registry", "former-users", &record)?;
    }
    Ok(())
}

pub(super) fn write_directory(plan: &SeedPlan, backup: &mut SeedBackupWriter<impl Write>) -> io::Result<()> {
    let service = format!("rooms.{}", plan.options.domain);
    let owner = SeedOwner('s', &service);
    backup.write_directory(owner, plan.options.rooms)?;
    for number in 0..plan.options.rooms {
        let room = address(plan, number);
        backup.write_record(owner, "listed", &room, LISTING)?;
        backup.write_record(owner, "public", &room, LISTING)?;
        backup.write_record(owner, "ranked", &format!("{EMPTY_RANK} {room}"), LISTING)?;
        backup.write_record(owner, "words", &format!("room{number} {room}"), "")?;
        backup.progress("rooms in the directory", number, plan.options.rooms);
    }
    Ok(())
}
