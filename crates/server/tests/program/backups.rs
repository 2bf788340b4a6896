//! The backups that the server makes by itself, from the schedule to the restore.

use std::fs;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::process::Signal;
use serde_json::Value;
use stentor_admin::backups::decompressed;
use stentor_testkit::checked::{CheckedServer, address, wait_for, web};
use stentor_testkit::client::TestClient;
use stentor_testkit::database::{MEMBER, TestDatabase};
use stentor_testkit::metrics::values;
use stentor_testkit::program::{ServerProcess, initialised, run, stentor};
use stentor_testkit::tools::require;

use crate::console_client::{ConsoleFixture, JULIET};
use crate::domains::{assert_fails, assert_succeeds, change_file, stop};
use crate::released::golden;

const ROMEO: &str = "romeo@example.org";
/// The tests must pass on a disk that has less free space than the default reserve.
const SMALL_RESERVE: &str = "reserve_bytes = 16_777_216";
/// No disk has this much free space.
const HUGE_RESERVE: &str = "reserve_bytes = 1_125_899_906_842_624";

/// Turns backups on, replaces the section `[backups]`, and reloads.
fn configure_section(server: &CheckedServer, settings: &str) {
    change_file(server, |text| {
        let others = text.split("\n[backups]\n").next().unwrap().replace("backups.enabled = false\n", "");
        format!("{others}\n[backups]\n{settings}\n")
    });
    assert_succeeds(server, "reload");
}

/// Replaces the section `[backups]`, and reloads. The backups are in `folder`.
fn configure(server: &CheckedServer, folder: &Path, settings: &str) {
    configure_section(server, &format!("folder = {folder:?}\n{settings}"));
}

/// Waits until no backup is being made, and the server lists this many. Returns their paths, the newest first.
fn wait_for_backups(server: &CheckedServer, count: usize) -> Vec<PathBuf> {
    let list = || server.run_json(&["backups", "list"]);
    wait_for("the backups", || {
        let list = list();
        list["backups"].as_array().unwrap().len() == count && list["status"]["is_running"] == false
    });
    list()["backups"].as_array().unwrap().iter().map(|entry| entry["path"].as_str().unwrap().into()).collect()
}

fn back_up_now(server: &CheckedServer) -> PathBuf {
    server.run_json(&["backups", "create"])["path"].as_str().unwrap().into()
}

/// Changes the description of a backup, so that it was made this many hours earlier.
fn make_older(backup: &Path, hours: u64) {
    change_time(backup, |time| time - hours * 3_600_000);
}

fn change_time(backup: &Path, change: impl FnOnce(u64) -> u64) {
    let file = backup.join("backup.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    manifest["time"] = change(manifest["time"].as_u64().unwrap()).into();
    fs::write(file, manifest.to_string()).unwrap();
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// The backup's copy of the file that `web::upload` uploads.
fn saved_upload(backup: &Path) -> PathBuf {
    entries(&backup.join("uploads")).into_iter().find(|path| fs::read(path).unwrap() == b"hello").unwrap()
}

fn printed(server: &CheckedServer, command: &str) -> String {
    String::from_utf8(server.command(&command.split(' ').collect::<Vec<_>>()).stdout).unwrap()
}

/// Juliet uploads a file, and writes to Romeo, who is away. Returns the file's path.
fn use_server(server: &CheckedServer) -> String {
    server.ensure_account(JULIET);
    server.ensure_account(ROMEO);
    let mut juliet = TestClient::online(server, address("backups"), &format!("{JULIET}/a"));
    let download = web::upload(server, &mut juliet);
    juliet.enable_sm();
    juliet.send(&format!("<message to='{ROMEO}' type='chat'><body>see the picture</body></message>"));
    juliet.send("<r xmlns='urn:xmpp:sm:3'/>");
    juliet.read_until("<a ");
    juliet.send("</stream:stream>");
    juliet.read_to_end();
    download
}

fn assert_restored(server: &CheckedServer, download: &str) {
    let mut romeo = TestClient::bound(server, address("backups"), &format!("{ROMEO}/a"));
    romeo.send("<presence/>");
    romeo.read_until("see the picture");
    romeo.reset();
    let response = web::exchange(server, &web::request("GET", download, "", ""));
    assert!(web::status(&response) == "200" && response.ends_with("hello"), "{response}");
    assert!(printed(server, &format!("file list {JULIET}")).contains("a.jpg"));
}

#[test]
fn scheduled_backup_restores_people_messages_and_files_on_an_empty_server() {
    let folder = tempfile::tempdir().unwrap();
    let server = web::start();
    let download = use_server(&server);
    let uploaded = |server: &CheckedServer| {
        entries(&server.folder().join("data/uploads/owners").join(JULIET))[0].metadata().unwrap()
    };
    let file = entries(&server.folder().join("data/uploads/owners").join(JULIET)).remove(0);
    let yesterday = SystemTime::now() - Duration::from_secs(86_400);
    fs::File::open(file).unwrap().set_modified(yesterday).unwrap();
    let upload_time = uploaded(&server).mtime();
    assert_eq!(server.run_json(&["status"])["backups"], Value::Null);
    assert_fails(&server, "backups create", "backups are off");

    configure(&server, folder.path(), SMALL_RESERVE);
    let backup = wait_for_backups(&server, 1).remove(0);
    assert_eq!(server.run_json(&["backups", "list"])["backups"][0]["is_scheduled"], true);
    assert_eq!(backup.metadata().unwrap().mode() & 0o777, 0o700);
    let status = printed(&server, "status");
    assert!(
        status.contains("backup:    ") && status.contains("s ago") && !status.contains("overdue"),
        "{status}"
    );
    let metrics = values(server.http.unwrap());
    assert!(metrics.contains_key("stentor_backup_age_seconds") && metrics["stentor_backup_overdue"] == 0.0);

    let server = server.kill_and_restore(&backup);
    assert_restored(&server, &download);
    assert_eq!((uploaded(&server).mtime(), uploaded(&server).nlink()), (upload_time, 2));
    assert!(server.run_json(&["backups", "list"]).to_string().contains(backup.to_str().unwrap()));
    stop(server);
}

#[test]
fn new_server_makes_a_backup_by_default_and_runs_on_where_it_cannot() {
    let folder = initialised();
    let folder = folder.path();
    let serve = || {
        let mut command = stentor(folder, &["serve"]);
        command.env_remove("STENTOR__BACKUPS__ENABLED").env("STENTOR__BACKUPS__RESERVE_BYTES", "16777216");
        ServerProcess::spawn(&mut command)
    };
    let status = || String::from_utf8(run(folder, &["status"]).stdout).unwrap();
    let obstacle = folder.join("data/backups");
    fs::write(&obstacle, "").unwrap();
    let mut process = serve();
    assert_eq!(process.wait_for("could not complete a backup")["level"], "WARN");
    wait_for("the warning", || status().contains("the backup failed"));

    fs::remove_file(&obstacle).unwrap();
    process.signal(Signal::HUP);
    assert!(process.wait_for("made a backup")["path"].as_str().unwrap().contains("data/backups/stentor-"));
    process.signal(Signal::TERM);
    assert_eq!(process.wait_for_exit(), Some(0));
}

/// `stentor setup` of 0.5.0 chose the same folder. An operator who then removed the line has kept those backups.
#[test]
fn default_rotation_deletes_no_backup_from_when_the_folder_was_chosen() {
    let server = CheckedServer::start(&[]);
    configure(&server, Path::new("backups"), SMALL_RESERVE);
    let oldest = wait_for_backups(&server, 1).remove(0);
    let older = back_up_now(&server);
    configure_section(&server, "enabled = false");
    assert_fails(&server, "backups create", "backups are off");
    make_older(&oldest, 96);
    make_older(&older, 72);

    configure_section(&server, &format!("{SMALL_RESERVE}\nkeep_count = 1"));
    let replaced = wait_for_backups(&server, 3).remove(0);
    let newest = back_up_now(&server);
    assert_eq!(wait_for_backups(&server, 3), [newest, older, oldest]);
    assert!(!replaced.exists());
    stop(server);
}

/// Turns a backup into one as 0.3.0 wrote it, whose store is not compressed.
fn make_plain(backup: &Path) {
    let mut store = Vec::new();
    let compressed = fs::File::open(backup.join("store")).unwrap();
    decompressed(compressed).unwrap().read_to_end(&mut store).unwrap();
    let file = backup.join("backup.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    manifest["v"] = 1.into();
    manifest["store_bytes"] = store.len().into();
    fs::write(file, manifest.to_string()).unwrap();
    fs::write(backup.join("store"), store).unwrap();
}

#[test]
fn backups_are_compressed_during_an_upgrade_and_older_plain_ones_restore() {
    let folder = tempfile::tempdir().unwrap();
    let server = CheckedServer::start(&[]).kill_and_unpack(&golden("2da2d77/fjall.tar.gz"));
    server.ensure_account("new@example.org");
    configure(&server, folder.path(), SMALL_RESERVE);
    let plain = wait_for_backups(&server, 1).remove(0);
    make_plain(&plain);
    let compressed = back_up_now(&server);
    assert_eq!(wait_for_backups(&server, 2), [compressed.clone(), plain.clone()]);
    let [before, after] = [&plain, &compressed].map(|backup| fs::read(backup.join("store")).unwrap());
    assert!(before.starts_with(b"{\"stentor_export\":8}") && after.len() < before.len() / 2);
    assert!(fs::read_to_string(compressed.join("backup.json")).unwrap().contains("\"v\": 2,"));

    let mut server = server;
    for backup in [&plain, &compressed, &compressed.join("store")] {
        server = server.kill_and_restore(backup);
        assert_succeeds(&server, "user show new@example.org");
    }
    stop(server);
}

#[test]
#[ignore = "needs zstd"]
fn zstd_opens_the_store_of_a_backup() {
    require("zstd").expect("it is installed");
    let folder = tempfile::tempdir().unwrap();
    let server = CheckedServer::start(&[]);
    server.ensure_account(JULIET);
    configure(&server, folder.path(), SMALL_RESERVE);
    let store = wait_for_backups(&server, 1).remove(0).join("store");
    let plain = folder.path().join("plain");
    assert!(
        std::process::Command::new("zstd")
            .arg("-d")
            .arg(store)
            .arg("-o")
            .arg(&plain)
            .status()
            .unwrap()
            .success()
    );
    assert!(fs::read_to_string(&plain).unwrap().starts_with("{\"stentor_export\":"));
    let server = server.kill_and_restore(&plain);
    assert!(printed(&server, "user list").contains(JULIET));
    stop(server);
}

#[test]
fn backups_with_wrong_dates_neither_displace_good_ones_nor_stop_the_schedule() {
    let folder = tempfile::tempdir().unwrap();
    let server = CheckedServer::start(&[]);
    configure(&server, folder.path(), SMALL_RESERVE);
    let good = wait_for_backups(&server, 1).remove(0);
    let [ahead, behind] = [(); 2].map(|()| back_up_now(&server));
    make_older(&good, 72);
    change_time(&ahead, |time| time + 10 * 365 * 86_400_000);
    change_time(&behind, |_| 20_000);
    configure(&server, folder.path(), &format!("{SMALL_RESERVE}\nkeep_count = 2"));
    let listed = wait_for_backups(&server, 4);
    assert_eq!([&listed[0], &listed[2], &listed[3]], [&ahead, &good, &behind]);
    let newest = back_up_now(&server);
    assert_eq!(wait_for_backups(&server, 2), [newest, listed[1].clone()]);
    stop(server);
}

/// A symbolic link to another file system stands for a mounted disk, and a folder in its place for the mount point.
#[test]
fn missing_disk_is_reported_and_nothing_is_written_below_its_mount_point() {
    let folder = tempfile::tempdir().unwrap();
    let device = |path: &Path| path.metadata().unwrap().dev();
    let own_devices = [device(folder.path()), device(Path::new("/"))];
    let Some(disk) =
        tempfile::tempdir_in("/dev/shm").ok().filter(|disk| !own_devices.contains(&device(disk.path())))
    else {
        return println!("not applicable: there is no second file system");
    };
    let mount_point = folder.path().join("disk");
    let mount = || std::os::unix::fs::symlink(disk.path(), &mount_point).unwrap();
    mount();
    let server = CheckedServer::start(&[]);
    configure(&server, &mount_point.join("stentor"), SMALL_RESERVE);
    let backups = wait_for_backups(&server, 1);

    fs::remove_file(&mount_point).unwrap();
    fs::create_dir(&mount_point).unwrap();
    let server = server.kill_and_restart();
    wait_for("the warning", || printed(&server, "status").contains("is not mounted"));
    assert!(printed(&server, "check").contains("is not mounted"));
    assert_fails(&server, "backups create", "is not mounted");
    assert_eq!(values(server.http.unwrap())["stentor_backup_overdue"], 1.0);

    fs::remove_dir(&mount_point).expect("it is empty");
    mount();
    assert_eq!(wait_for_backups(&server, 1), backups);
    assert_eq!(server.run_json(&["backups", "list"])["status"]["failure"], Value::Null);

    // The operator gives the disk up.
    fs::remove_file(&mount_point).unwrap();
    fs::remove_file(server.folder().join("data/backups-on-other-disk")).unwrap();
    assert_succeeds(&server, "reload");
    wait_for_backups(&server, 1);
    let errors =
        server.log().iter().filter(|line| line.contains("the disk of the backups is missing")).count();
    assert_eq!(errors, 1);
    stop(server);
}

#[test]
fn vanished_folder_of_backups_gets_one_warning() {
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().join("backups");
    let server = CheckedServer::start(&[]);
    configure(&server, &folder, SMALL_RESERVE);
    wait_for_backups(&server, 1);
    fs::rename(&folder, parent.path().join("moved")).unwrap();
    // The schedule may be faster, and then this is refused.
    server.command(&["backups", "create"]);
    let count = |text: &str| server.log().concat().matches(text).count();
    wait_for("the next backup", || count("made a backup") >= 2);
    assert_eq!(count("the folder of the backups has vanished"), 1);
    stop(server);
}

#[test]
fn server_deletes_only_its_own_oldest_backups() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let settings = format!("{SMALL_RESERVE}\nkeep_count = 2");
    let other = CheckedServer::start(&[]);
    configure(&other, folder, &settings);
    let of_other = wait_for_backups(&other, 1).remove(0);
    make_older(&of_other, 1_000);
    stop(other);
    fs::write(folder.join("monday"), "of an administrator").unwrap();

    let server = web::start();
    use_server(&server);
    configure(&server, folder, &settings);
    let first = wait_for_backups(&server, 1).remove(0);
    let second = back_up_now(&server);
    let inode = |backup: &Path| saved_upload(backup).metadata().unwrap().ino();
    assert_eq!(inode(&first), inode(&second), "a file needs its space once");
    let kept = folder.join("end-of-term");
    fs::rename(&second, &kept).unwrap();

    // A damaged copy of a file is not passed on.
    let damaged = inode(&first);
    fs::write(saved_upload(&first), "hallo").unwrap();
    let third = back_up_now(&server);
    assert_ne!(inode(&third), damaged);
    let fourth = back_up_now(&server);
    assert_eq!(wait_for_backups(&server, 2), [fourth.clone(), third.clone()]);
    let mut expected = vec![of_other, folder.join("monday"), kept, third, fourth];
    expected.sort();
    assert_eq!(entries(folder), expected);
    stop(server);
}

#[test]
fn full_disk_keeps_the_old_backup_and_is_reported_until_one_succeeds() {
    let folder = tempfile::tempdir().unwrap();
    let console = ConsoleFixture::start();
    let server = &console.server;
    let login = console.log_in_by_link("");
    configure(server, folder.path(), &format!("{SMALL_RESERVE}\nkeep_count = 1"));
    let old = wait_for_backups(server, 1);

    configure(server, folder.path(), &format!("{HUGE_RESERVE}\nkeep_count = 1"));
    wait_for("the early warning", || printed(server, "status").contains("too full for the next backup"));
    make_older(&old[0], 72);
    assert_succeeds(server, "reload");
    wait_for("the failure", || printed(server, "status").contains("the backup failed"));
    assert_eq!(wait_for_backups(server, 1), old);
    assert_eq!(entries(folder.path()), old);
    let pages = ["", "backups"].map(|page| console.get(&login, page).body);
    for text in pages.into_iter().chain(["status", "overview"].map(|command| printed(server, command))) {
        assert!(text.contains("the last good one is 3 days old") && text.contains("is too full"), "{text}");
    }
    let metrics = values(server.http.unwrap());
    assert_eq!((metrics["stentor_backup_overdue"], metrics["stentor_backup_free_bytes"]), (1.0, 0.0));
    assert!(metrics["stentor_backup_age_seconds"] >= 72.0 * 3_600.0);
    assert_eq!(metrics["stentor_health_alerts{subject=\"backup\",urgent=\"false\"}"], 2.0);
    assert_fails(server, "backups create", "is too full");

    configure(server, folder.path(), &format!("{SMALL_RESERVE}\nkeep_count = 1"));
    wait_for("the old one is replaced", || !old[0].exists());
    wait_for_backups(server, 1);
    assert!(!server.run_json(&["status"])["concerns"].to_string().contains("backup"));
    console.stop(&[]);
}

/// A named pipe in place of a file of the last backup stops the next one in the middle, until the server is killed.
#[test]
fn crash_during_a_backup_leaves_nothing_that_looks_good() {
    let folder = tempfile::tempdir().unwrap();
    let server = web::start();
    use_server(&server);
    configure(&server, folder.path(), &format!("{SMALL_RESERVE}\nkeep_count = 1"));
    let old = wait_for_backups(&server, 1).remove(0);
    let pipe = saved_upload(&old);
    fs::remove_file(&pipe).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    make_older(&old, 72);
    assert_succeeds(&server, "reload");
    let draft = || entries(folder.path()).into_iter().find(|path| *path != old);
    wait_for("the store is written", || draft().is_some_and(|draft| draft.join("uploads.list").exists()));
    assert_fails(&server, "backups create", "a backup is being made");
    assert_eq!(server.run_json(&["backups", "list"])["backups"].as_array().unwrap().len(), 1);
    server.signal(Signal::KILL);

    let empty = initialised();
    let refused = run(empty.path(), &["restore", draft().unwrap().to_str().unwrap()]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("not a complete backup"), "{refused:?}");
    fs::remove_file(pipe).unwrap();
    let server = server.kill_and_restart();
    wait_for("the old one is replaced", || !old.exists());
    assert_eq!(wait_for_backups(&server, 1), entries(folder.path()));
    stop(server);
}

#[test]
fn restore_refuses_damage_and_accounts_but_replaces_an_unused_store() {
    let folder = tempfile::tempdir().unwrap();
    let server = web::start();
    use_server(&server);
    configure(&server, folder.path(), SMALL_RESERVE);
    let backup = wait_for_backups(&server, 1).remove(0);
    stop(server);

    let new = initialised();
    let new = new.path();
    let process = ServerProcess::start(new);
    process.signal(Signal::TERM);
    assert_eq!(process.wait_for_exit(), Some(0));
    let restore = || {
        let output = run(new, &["restore", backup.to_str().unwrap()]);
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let data = entries(&new.join("data"));
    for path in [saved_upload(&backup), backup.join("store"), backup.join("uploads.list")] {
        let whole = fs::read(&path).unwrap();
        let mut damaged = whole.clone();
        damaged[whole.len() / 2] ^= 1;
        fs::write(&path, damaged).unwrap();
        let (is_done, text) = restore();
        assert!(!is_done && text.contains("damaged") && text.contains("Nothing was restored"), "{text}");
        assert_eq!(entries(&new.join("data")), data);
        fs::write(&path, whole).unwrap();
    }
    let whole = fs::read(backup.join("store")).unwrap();
    for (length, expected) in [(0, "damaged"), (whole.len() / 2, "truncated"), (whole.len() - 1, "truncated")]
    {
        fs::write(backup.join("store"), &whole[..length]).unwrap();
        let (is_done, text) = restore();
        assert!(!is_done && text.contains(expected) && text.contains("Nothing was restored"), "{text}");
    }
    fs::write(backup.join("store"), whole).unwrap();
    let (is_done, text) = restore();
    assert!(is_done && text.contains("had no accounts") && text.contains("1 uploaded file"), "{text}");

    fs::remove_dir_all(new.join("data/store.unused")).unwrap();
    fs::remove_dir_all(new.join("data/uploads")).unwrap();
    let (is_done, text) = restore();
    assert!(!is_done && text.contains("is not empty") && !new.join("data/uploads").exists(), "{text}");
}

#[test]
fn console_lists_backups_and_makes_one() {
    let folder = tempfile::tempdir().unwrap();
    let console = ConsoleFixture::start();
    let [administrator, reader] = ["", "--role read"].map(|options| console.log_in_by_link(options));
    assert!(console.get(&administrator, "backups").body.contains("Scheduled backups are off"));
    configure(&console.server, &folder.path().join("<b>"), SMALL_RESERVE);
    wait_for_backups(&console.server, 1);
    assert!(console.get(&reader, "").body.contains("Last good backup"));
    let page = console.get(&reader, "backups").body;
    assert!(page.contains("On schedule") && !page.contains("Back up now") && !page.contains("<b>"), "{page}");
    assert_eq!(console.post(&reader, "do/backups.create", "").status, 403);

    assert!(console.get(&administrator, "backups").body.contains("Back up now"));
    assert_eq!(console.post(&administrator, "do/backups.create", "_back=/console/backups").status, 303);
    assert!(console.get(&administrator, "backups").body.contains("By an administrator"));
    assert!(printed(&console.server, "audit").contains("backups.create"));

    let schedule = format!("{SMALL_RESERVE}\ninterval_hours = 48\nhour_utc = 17");
    configure(&console.server, &folder.path().join("<b>"), &schedule);
    assert!(console.get(&reader, "backups").body.contains("48 hours"));
    assert!(console.server.run_json(&["status"])["backups"]["due"].as_str().unwrap().ends_with("T17:00:00Z"));
    console.stop(&[]);
}

#[test]
fn check_says_where_backups_do_not_apply() {
    let folder = initialised();
    let folder = folder.path();
    assert!(run(folder, &["cluster", "init", "cluster", "--member", "a"]).status.success());
    fs::write(folder.join("data/file"), "").unwrap();
    let on = |path| vec![("STENTOR__BACKUPS__FOLDER", path)];
    // No database and no bucket answer at the address of this socket, which does not listen.
    let closed = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    closed.bind(&std::net::SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    let closed = closed.local_addr().unwrap().as_socket().unwrap();
    let (url, endpoint) = (format!("postgresql://stentor@{closed}/stentor"), format!("http://{closed}"));
    let database = [("STENTOR__STORE__ENGINE", "postgres"), ("STENTOR__STORE__URL", &url)];
    let bucket = [("STENTOR__S3__BUCKET", "files"), ("STENTOR__S3__ENDPOINT", &endpoint)];
    for (settings, expected) in [
        (Vec::new(), "data/backups"),
        (vec![("STENTOR__BACKUPS__ENABLED", "false")], "backups: none are scheduled (backups.enabled)"),
        (database.to_vec(), "backups: none are scheduled (backups.folder)"),
        (on("backups"), "backups: one every 24 hours, the last 7 kept in "),
        (on("file/backups"), "cannot be written to"),
        (on("uploads/backups"), "is inside the data that a backup copies"),
        ([&on("backups")[..], &bucket].concat(), "gets no uploaded files, because they are in a bucket"),
        ([&on("backups")[..], &database, MEMBER].concat(), "has no effect in a cluster"),
    ] {
        let mut command = stentor(folder, &["check"]);
        command.env_remove("STENTOR__BACKUPS__ENABLED");
        command.env_remove("AWS_ACCESS_KEY_ID").env_remove("AWS_SECRET_ACCESS_KEY");
        let output = command.envs(settings).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn single_server_on_postgresql_makes_backups_too() {
    let folder = tempfile::tempdir().unwrap();
    let [first, second] = [(); 2].map(|()| TestDatabase::postgres());
    let database = first.settings(folder.path());
    let mut settings =
        vec![("STENTOR__WEB__LISTEN", "['127.0.0.1:0']"), ("STENTOR__WEB__PROXIES", "['127.0.0.1']")];
    settings.extend(database.iter().map(|(name, value)| (*name, value.as_str())));
    let password = folder.path().join("password");
    settings.push(("STENTOR__STORE__PASSWORD_FILE", password.to_str().unwrap()));
    let server = CheckedServer::start(&settings);
    let download = use_server(&server);
    configure(&server, &folder.path().join("backups"), SMALL_RESERVE);
    let backup = wait_for_backups(&server, 1).remove(0);
    fs::remove_dir_all(server.folder().join("data/uploads")).unwrap();
    let settings = second.settings(server.folder());
    let server = server.kill_and_move(settings.into(), &backup);
    assert_restored(&server, &download);
    stop(server);
}
