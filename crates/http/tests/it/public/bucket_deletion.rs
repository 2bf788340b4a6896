//! Deleting in a real bucket with versioning, also the files that were moved there.

use std::process::Command;

use actix_web::rt::System;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use stentor_http::{CopiedFiles, S3Bucket, UploadLocation, UploadSettings, check_bucket, copy_to_bucket};

use super::files::{JULIET, ROMEO, upload};
use super::s3::TestS3Server;
use super::settings;
use super::uploads::{HOUR, on, with};

fn versioned_server() -> TestS3Server {
    TestS3Server::start_script(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib/minio.sh"))
}

/// Sends a request as another program does.
fn curl(bucket: &S3Bucket, path: &str, arguments: &[&str]) -> String {
    let mut curl = Command::new("curl");
    curl.args(["-fsS", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3"]);
    curl.args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
    curl.arg("--user").arg(format!("{}:{}", bucket.key.id, *bucket.key.secret)).args(arguments);
    let output = curl.arg(format!("{}/{}/{path}", bucket.endpoint, bucket.name)).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Whether any object, version or delete marker has this text in its name.
fn has_any(bucket: &S3Bucket, text: &str) -> bool {
    curl(bucket, "?versions=", &[]).contains(text)
}

#[test]
#[ignore = "needs MinIO"]
fn erasure_leaves_no_version() {
    let server = versioned_server();
    let bucket = &server.bucket;
    assert!(check_bucket(bucket.clone()).unwrap() && !has_any(bucket, "check"));
    let web = on(&UploadLocation::Bucket(bucket.clone()), HOUR);
    let [earlier, current, other] =
        [(ROMEO, 1), (ROMEO, 2), (JULIET, 3)].map(|(who, bytes)| upload(&web, who, bytes));
    let files = web.server.files();
    System::new().block_on(async {
        assert!(files.delete(earlier.clone(), None, None).await.unwrap().are_versions_kept);
        assert!(has_any(bucket, &earlier));
        assert!(files.erase_account(ROMEO.to_owned()).await.unwrap().is_none());
    });
    for text in [&earlier, &current, &URL_SAFE_NO_PAD.encode(ROMEO)] {
        assert!(!has_any(bucket, text), "{text}");
    }
    assert!(web.has(&other));

    let deleting = S3Bucket { deletes_versions: true, ..bucket.clone() };
    assert!(!check_bucket(deleting.clone()).unwrap());
    let web = on(&UploadLocation::Bucket(deleting), HOUR);
    let deleted = System::new().block_on(web.server.files().delete(other.clone(), None, None)).unwrap();
    assert!(!deleted.are_versions_kept && !has_any(bucket, &other));
}

#[test]
#[ignore = "needs MinIO"]
fn moved_files_can_be_deleted() {
    let server = versioned_server();
    let bucket = &server.bucket;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_owned();
    let before = on(&UploadLocation::Folder(path.clone()), HOUR);
    let [erased, adopted, sent] =
        [(ROMEO, 1), (JULIET, 2), (JULIET, 3)].map(|(who, bytes)| upload(&before, who, bytes));
    let unowned = "a".repeat(32);
    for name in [&erased, &adopted, &unowned] {
        curl(bucket, &format!("files/{}/{name}", &name[..2]), &["-X", "PUT", "--data-binary", "aa"]);
    }
    let location = UploadLocation::Bucket(bucket.clone());
    let web = with(UploadSettings { former_folder: Some(path.clone()), ..settings(location, HOUR) });
    let files = web.server.files();
    System::new().block_on(files.erase_account(ROMEO.to_owned())).unwrap();
    assert!(!has_any(bucket, &erased) && !before.has(&erased));

    assert_eq!(copy_to_bucket(path.clone(), bucket.clone()).unwrap(), CopiedFiles { sent: 1, present: 1 });
    assert_eq!(copy_to_bucket(path, bucket.clone()).unwrap(), CopiedFiles { sent: 0, present: 2 });
    assert_eq!(web.get(&sent).1, b"aaa");
    System::new().block_on(async {
        let old = before.server.files();
        let juliet = || JULIET.to_owned();
        assert_eq!(files.list(juliet()).await.unwrap().len(), 2);
        assert_eq!(files.file_names(juliet()).await.unwrap(), old.file_names(juliet()).await.unwrap());
        let time = async |files: &stentor_http::UploadAdmin| files.list(juliet()).await.unwrap()[0].time;
        assert_eq!(time(&files).await, time(&old).await);
        for (domain, count) in [(Some("example.org".to_owned()), 0), (None, 1)] {
            assert_eq!(files.delete(unowned.clone(), None, domain).await.unwrap().files.len(), count);
        }
    });
    assert!(!web.has(&unowned));

    System::new().block_on(files.delete(sent.clone(), None, None)).unwrap();
    copy_to_bucket(folder.path().to_owned(), bucket.clone()).unwrap();
    assert!(!web.has(&sent) && web.has(&adopted));
}

#[test]
#[ignore = "needs MinIO"]
fn copy_restores_no_file_that_a_member_without_the_folder_has_deleted() {
    let server = versioned_server();
    let bucket = &server.bucket;
    let folder = tempfile::tempdir().unwrap();
    let before = on(&UploadLocation::Folder(folder.path().to_owned()), HOUR);
    let [by_hand, deleted, erased, kept] =
        [(JULIET, 1), (JULIET, 2), (ROMEO, 3), (JULIET, 4)].map(|(who, bytes)| upload(&before, who, bytes));
    let copy = || copy_to_bucket(folder.path().to_owned(), bucket.clone()).unwrap();
    let web = on(&UploadLocation::Bucket(bucket.clone()), HOUR);
    let files = web.server.files();
    curl(bucket, &format!("files/{}/{by_hand}", &by_hand[..2]), &["-X", "PUT", "--data-binary", "a"]);
    System::new().block_on(files.delete(by_hand.clone(), None, None)).unwrap();
    assert_eq!(copy().sent, 3);

    System::new().block_on(files.delete(deleted.clone(), None, None)).unwrap();
    System::new().block_on(files.erase_account(ROMEO.to_owned())).unwrap();
    assert_eq!(copy(), CopiedFiles { sent: 0, present: 1 });
    assert!(!web.has(&by_hand) && !web.has(&deleted) && !has_any(bucket, &erased) && web.has(&kept));
}
