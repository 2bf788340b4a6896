//! Operator commands for uploaded files, in a folder and in a bucket.

use std::time::{Duration, SystemTime};

use actix_web::rt::System;
use stentor_http::{AccountFileUsage, UploadLocation};
use stentor_upload::UploadSlot;

use super::uploads::{HOUR, on, slot, test_each_place};
use super::{TestWebServer, key};

pub(super) const ROMEO: &str = "romeo@example.org";
pub(super) const JULIET: &str = "juliet@example.org";

/// Uploads a file of this size, and returns its name.
pub(super) fn upload(web: &TestWebServer, account: &str, bytes: u64) -> String {
    let issued_at =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_millis() as u64;
    let slot = UploadSlot { account: account.to_owned(), bytes, issued_at, number: bytes };
    let name = slot.name(&key());
    let response = web.put(&format!("/upload/{name}/a?slot={}", slot.ticket()), &vec![b'a'; bytes as usize]);
    assert_eq!(response, "http/1.1 201 created");
    name
}

fn files_are_ranked_and_deleted(location: &UploadLocation) {
    let web = on(location, HOUR);
    let uploads = [(ROMEO, 10), (ROMEO, 20), (JULIET, 25), (JULIET, 1), ("nurse@example.org", 2)];
    let names = uploads.map(|(account, bytes)| upload(&web, account, bytes));
    let files = web.server.files();
    let text = |text: Option<&str>| text.map(str::to_owned);
    let usage = |account: &str, files, bytes| AccountFileUsage { account: account.to_owned(), files, bytes };
    System::new().block_on(async {
        let ranking = files.ranking(None, 2).await.expect("a ranking");
        assert_eq!(ranking.largest, [usage(ROMEO, 2, 30), usage(JULIET, 2, 26)]);
        assert_eq!((ranking.accounts, ranking.all), (3, usage("", 5, 58)));
        assert_eq!(files.ranking(text(Some("example.net")), 2).await.expect("a ranking").accounts, 0);

        let cases = [
            (&*names[0], Some(JULIET), None, None),
            (&names[0], None, Some("example.net"), None),
            (&names[0], Some(ROMEO), Some("example.net"), None),
            ("no name", None, None, None),
            (&names[0], None, None, Some(ROMEO)),
            (&names[0], None, None, None),
            (&names[3], Some(JULIET), Some("example.org"), Some(JULIET)),
        ];
        for (name, account, domain, owner) in cases {
            let mut deleted =
                files.delete(name.to_owned(), text(account), text(domain)).await.expect("an answer");
            assert_eq!(deleted.files.pop().map(|file| file.account), text(owner), "{account:?} {domain:?}");
        }
        assert_eq!(names.each_ref().map(|name| web.has(name)), [false, true, true, false, true]);
        assert_eq!(files.list(ROMEO.to_owned()).await.expect("a list").len(), 1);

        if let UploadLocation::Folder(folder) = location {
            std::fs::rename(folder.join("notes/hours"), folder.join("lost")).expect("moved");
            let mut deleted = files.delete(names[4].clone(), None, None).await.expect("an answer");
            assert_eq!(
                deleted.files.pop().map(|file| file.account),
                text(Some(uploads[4].0)),
                "without notes"
            );
        }
        for (since, count) in [(Duration::MAX, 0), (Duration::ZERO, 1), (Duration::ZERO, 0)] {
            assert_eq!(files.delete_since(JULIET.to_owned(), since).await.expect("a list").len(), count);
        }
        assert!(!web.has(&names[2]) && web.has(&names[1]));
    });
}
test_each_place!(files_are_ranked_and_deleted);

fn deleted_file_cannot_be_uploaded_again(location: &UploadLocation) {
    let web = on(location, HOUR);
    let files = web.server.files();
    let slots = [1, 2].map(|number| slot(number, 1));
    for (_, path) in &slots {
        assert_eq!(web.put(path, b"a"), "http/1.1 201 created");
    }
    System::new().block_on(async {
        files.delete(slots[0].0.clone(), None, None).await.expect("a deletion");
        files.delete_since(ROMEO.to_owned(), Duration::ZERO).await.expect("a deletion");
        files.clean().await.expect("a cleanup");
    });
    for (name, path) in &slots {
        assert_eq!(web.put(path, b"a"), "http/1.1 403 forbidden");
        assert!(!web.has(name));
    }
    assert_eq!(System::new().block_on(files.list(ROMEO.to_owned())).expect("a list"), []);
}
test_each_place!(deleted_file_cannot_be_uploaded_again);
