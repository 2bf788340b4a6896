//! An index for finding expired files without listing all files. Its entries are called notes:
//! `hours/DOMAIN/HOUR/ACCOUNT` says that the account has uploaded a file in this hour since 1970. Notes contain no
//! retention time, so a changed `keep_days` applies to all files.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// The hour of a time since 1970.
pub(super) fn hour(time: Duration) -> u64 {
    time.as_secs() / 3_600
}

/// The domain of an account.
pub(super) fn domain(account: &str) -> &str {
    account.rsplit_once('@').map_or(account, |(_, domain)| domain)
}

/// The folder with the notes of a domain.
pub(super) fn folder(domain: &str) -> String {
    format!("hours/{}", URL_SAFE_NO_PAD.encode(domain))
}

/// The folder with the notes of a domain and an hour.
pub(super) fn subfolder(domain: &str, hour: u64) -> String {
    format!("{}/{hour:08}", folder(domain))
}

/// The path of a note. The names of a domain's notes are ordered by their hours.
pub(super) fn path(account: &str, hour: u64) -> String {
    format!("{}/{}", subfolder(domain(account), hour), URL_SAFE_NO_PAD.encode(account))
}

/// The hour and the account of a note, from its name within its domain's folder.
pub(super) fn read(name: &str) -> Option<(u64, String)> {
    let (hour, name) = name.split_once('/')?;
    Some((hour.parse().ok()?, account(name)?))
}

/// The account of a note, from its name within its [`subfolder`].
pub(super) fn account(name: &str) -> Option<String> {
    String::from_utf8(URL_SAFE_NO_PAD.decode(name).ok()?).ok()
}
