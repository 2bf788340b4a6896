//! Several members share the uploaded files. One of them deletes old files, and looks only at those that are due.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use actix_web::rt::System;
use stentor_http::{RemovedAccountLookup, UploadLocation, UploadSettings};

use super::uploads::{HOUR, slot, wait_for, with};
use super::{TestWebServer, settings};

/// The notes of `example.org`, with a folder for each hour.
const HOURS: &str = "notes/hours/ZXhhbXBsZS5vcmc";

/// Stores a file of five bytes as an older version did, without notes.
fn store_old(folder: &Path, account: &str, number: usize, age: Duration) {
    let owner = folder.join("owners").join(account);
    let name = format!("{number:032}");
    fs::create_dir_all(&owner).expect("a folder");
    fs::write(owner.join(&name), "hello").expect("room");
    let file = fs::File::options().write(true).open(owner.join(name)).expect("a file");
    file.set_modified(SystemTime::now() - age).expect("its time");
}

fn count(folder: &Path, part: &str) -> usize {
    fs::read_dir(folder.join(part)).map_or(0, Iterator::count)
}

#[test]
fn only_accounts_with_expired_files_are_read() {
    for others in [1_000, 2_000] {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path();
        let location = UploadLocation::Folder(folder.path().to_owned());
        for number in 0..others {
            store_old(path, &format!("u{}@example.org", number / 10), number, HOUR);
        }
        store_old(path, "juliet@example.org", others, 50 * HOUR);
        let first = with(settings(location.clone(), 100 * HOUR));
        wait_for("the first census ends", || count(path, "notes/usage") == 1);
        drop(first);
        let hours = count(path, HOURS);

        // The server restarts with a shorter retention. It looks up each account whose files it reads.
        let lookups = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&lookups);
        let removed = RemovedAccountLookup(Arc::new(move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
            Box::pin(async { None })
        }));
        let shorter = UploadSettings { removed, ..settings(location, 24 * HOUR) };
        let space = Arc::clone(&shorter.space);
        let _web = with(shorter);
        wait_for("the file and its note are deleted", || count(path, HOURS) < hours);
        assert_eq!(count(path, "owners/juliet@example.org"), 0);
        assert_eq!((lookups.load(Ordering::Relaxed), space.used()), (1, 5 * others as u64));
    }
}

#[test]
fn full_scan_removes_the_notes_of_spent_slots_that_have_expired() {
    let folder = tempfile::tempdir().expect("a folder");
    let spent = folder.path().join("notes/spent");
    let hour = SystemTime::UNIX_EPOCH.elapsed().expect("after 1970").as_secs() / 3_600;
    for (digest, hour) in [("new", hour), ("old", hour - 2)] {
        fs::create_dir_all(spent.join(digest)).expect("a folder");
        fs::write(spent.join(digest).join(hour.to_string()), "").expect("room");
    }
    let _web = with(settings(UploadLocation::Folder(folder.path().to_owned()), HOUR));
    wait_for("the old note is removed", || !spent.join("old").exists());
    assert_eq!(count(&spent, "new"), 1);
}

#[test]
fn other_members_only_read_the_count() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path();
    let location = UploadLocation::Folder(folder.path().to_owned());
    store_old(path, "juliet@example.org", 1, HOUR);
    let _in_charge = with(settings(location.clone(), 24 * HOUR));
    wait_for("the first census ends", || count(path, "notes/usage") == 1);
    // A third process has stored seven bytes since, and then removed four.
    let scan_note =
        fs::read_dir(path.join("notes/usage")).expect("notes").flatten().next().expect("a census");
    let scan_note = scan_note.file_name().into_string().expect("text");
    let time = scan_note.split('_').next().expect("a time");
    for note in [format!("{time}_third_9_7"), format!("{time}_third_10_3"), "1_fourth_1_100".to_owned()] {
        fs::write(path.join("notes/usage").join(note), "").expect("room");
    }

    let other = settings(location, Duration::ZERO);
    let space = Arc::clone(&other.space);
    let web = TestWebServer::without_cleaning(tempfile::tempdir().expect("a folder"), other);
    System::new().block_on(web.server.files().sync_usage()).expect("the count");
    assert_eq!(web.put(&slot(1, 5).1, b"hello"), "http/1.1 201 created");
    assert_eq!((space.used(), count(path, "owners/juliet@example.org")), (5 + 3 + 5, 1));
}
