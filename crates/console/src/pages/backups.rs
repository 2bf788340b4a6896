//! The backups that the server makes by itself.

use stentor_admin::backups::BackupStatus;
use stentor_admin::operations::data::backups::{self, BackupEntry, BackupList, BackupSchedule};
use stentor_admin::{Operation, OperationResult};

use super::BACKUPS;
use crate::humanize::{ago, bytes, count, number};
use crate::request::ConsoleRequest;
use crate::view::{ConsolePage, NoticeBox, PageLink, PropertyCard, StatusTone, TableCard, TableCell};

pub(super) async fn page(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let BackupList { schedule, status, is_cluster, backups } = request.call(&backups::ListBackups {}).await?;
    let mut page = ConsolePage::new(BACKUPS, "Backups");
    let Some((schedule, status)) = schedule.zip(status) else {
        page.add(off_notice(is_cluster));
        return Ok(page);
    };
    page.intro =
        "The server makes these by itself, and verifies each. Copy them to another machine too.".to_owned();
    page.set_actions([request
        .action("Back up now", &backups::CreateBackup::METADATA, &[])
        .map(PageLink::main)]);
    if status.is_running {
        page.add(NoticeBox::new(
            StatusTone::Plain,
            "A backup is being made. It is listed once it is verified.",
        ));
    }
    for alert in status.alerts() {
        page.add(NoticeBox::new(StatusTone::Warn, alert.text));
    }
    if !schedule.has_uploads {
        let text = "Uploaded files are in a bucket, so these backups do not include them.";
        page.add(NoticeBox::new(StatusTone::Plain, text));
    }
    page.add(properties(&schedule, &status));
    page.add(table(backups));
    Ok(page)
}

/// The age of the last good backup, for people.
pub(super) fn last_backup(status: &BackupStatus) -> String {
    status.age_seconds.map_or("none yet".to_owned(), ago)
}

fn off_notice(is_cluster: bool) -> NoticeBox {
    let (tone, lead, text) = if is_cluster {
        (
            StatusTone::Plain,
            "A cluster makes no backups by itself.",
            "Back up its database with the tools of that database, and also the uploaded files.",
        )
    } else {
        (
            StatusTone::Warn,
            "Scheduled backups are off.",
            "To turn them on, remove “enabled” under [backups] in the configuration file, or with an external database \
             set “folder” there. Then reload the server.",
        )
    };
    NoticeBox { lead: lead.to_owned(), ..NoticeBox::new(tone, text) }
}

fn properties(schedule: &BackupSchedule, status: &BackupStatus) -> PropertyCard {
    let facts = [
        ("Last good backup", TableCell::text(last_backup(status))),
        ("Next backup due", TableCell::time(&status.due)),
        ("Interval", TableCell::text(count(schedule.interval_hours, "hour"))),
        ("Backups kept", TableCell::text(number(schedule.keep_count))),
        ("Space left", TableCell::text(status.free_bytes.map(bytes).unwrap_or_default())),
        ("Folder", TableCell::code(schedule.folder.display().to_string())),
    ];
    PropertyCard {
        title: "Schedule".to_owned(),
        facts: facts.map(|(name, cell)| (name.to_owned(), cell)).into(),
    }
}

fn table(backups: Vec<BackupEntry>) -> TableCard {
    let columns = ["Made", "Started", "Uploaded files", "Size"];
    let mut table = TableCard::new("Verified backups", &columns, "There is no backup yet.");
    for backup in backups {
        let cells = vec![
            TableCell::time(&backup.time).with_note(backup.name),
            TableCell::text(if backup.is_scheduled { "On schedule" } else { "By an administrator" }),
            TableCell::text(number(backup.files)),
            TableCell::text(bytes(backup.bytes)),
        ];
        table.add(cells, []);
    }
    if !table.rows.is_empty() {
        table.remark =
            "To restore a backup, stop the server, and give its folder to “stentor restore”.".to_owned();
    }
    table
}
