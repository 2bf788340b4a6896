//! Decides which backups a new one replaces, also if some were made while the clock was wrong.
//!
//! Nothing says which of two distant dates is the wrong one. So a backup counts only against its *series*: itself and the
//! earlier backups, back to the first gap of a year. All others stay until the clock is trusted, and that series is full
//! and has to give up one of its own.

use super::manifest::BackupFolder;

/// The longest time between two backups of a series. A server that was merely off needs no space for two series.
const GAP_MILLISECONDS_MAX: u64 = 365 * 86_400_000;

/// False if the clock was never set, or has leapt beyond a series and was not confirmed. `expiry_time` is the time by which
/// stored data expires.
pub(super) fn is_clock_trusted(expiry_time: u64) -> bool {
    stentor_files::system_time()
        .is_some_and(|time| time.as_millis() as u64 <= expiry_time + GAP_MILLISECONDS_MAX)
}

/// The backups to delete once one was made at `time`. `others` are all but that one, the newest first.
pub(super) fn replaced(
    others: &[BackupFolder],
    time: u64,
    keep_count: u64,
    is_clock_trusted: bool,
) -> Vec<&BackupFolder> {
    let mut series = Vec::new();
    let mut strays = Vec::new();
    let mut start = time;
    for backup in others {
        if start.checked_sub(backup.manifest.time).is_some_and(|gap| gap <= GAP_MILLISECONDS_MAX) {
            start = backup.manifest.time;
            series.push(backup);
        } else {
            strays.push(backup);
        }
    }
    let mut replaced: Vec<_> = series.into_iter().skip(keep_count.saturating_sub(1) as usize).collect();
    if is_clock_trusted && !replaced.is_empty() {
        replaced.extend(strays);
    }
    replaced
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backups::BackupManifest;

    const DAY: u64 = 86_400_000;

    /// Makes a backup on each of these days since 1970, and compares the days of those that are left. The clock
    /// is trusted only from day 20,000 to day 24,000.
    fn check(keep_count: u64, days: &[u64], expected: &[u64]) {
        let mut kept: Vec<BackupFolder> = Vec::new();
        for (number, day) in days.iter().enumerate() {
            let time = day * DAY;
            let deleted: Vec<_> = replaced(&kept, time, keep_count, (20_000..24_000).contains(day))
                .into_iter()
                .map(|backup| backup.path.clone())
                .collect();
            kept.retain(|backup| !deleted.contains(&backup.path));
            let manifest = BackupManifest { time, ..BackupManifest::default() };
            kept.push(BackupFolder { path: number.to_string().into(), manifest });
            kept.sort_by_key(|backup| std::cmp::Reverse(backup.manifest.time));
        }
        let left: Vec<_> = kept.iter().rev().map(|backup| backup.manifest.time / DAY).collect();
        assert_eq!(left, expected, "{keep_count} of {days:?}");
    }

    #[test]
    fn right_clock_keeps_the_newest() {
        check(2, &[21_000, 21_001, 21_002], &[21_001, 21_002]);
        check(1, &[21_000, 21_001], &[21_001]);
        // The server was off for a month.
        check(2, &[21_000, 21_001, 21_031], &[21_001, 21_031]);
    }

    #[test]
    fn backups_of_1970_replace_only_each_other() {
        check(1, &[21_000, 0], &[0, 21_000]);
        check(2, &[21_000, 21_001, 0, 1, 2, 3], &[2, 3, 21_000, 21_001]);
        check(2, &[21_000, 21_001, 0, 1, 21_002], &[21_001, 21_002]);
    }

    #[test]
    fn backups_years_ahead_take_no_place() {
        check(1, &[21_000, 25_000], &[21_000, 25_000]);
        check(2, &[21_000, 21_001, 25_000, 25_001, 25_002], &[21_000, 21_001, 25_001, 25_002]);
        check(3, &[21_000, 25_000, 25_001, 21_001, 21_002], &[21_000, 21_001, 21_002, 25_000, 25_001]);
        check(2, &[21_000, 21_001, 25_000, 25_001, 21_002], &[21_001, 21_002]);
    }

    #[test]
    fn confirmed_date_replaces_the_old_series_once_its_own_is_full() {
        check(2, &[21_000, 21_001, 23_000, 23_001], &[21_000, 21_001, 23_000, 23_001]);
        check(2, &[21_000, 21_001, 23_000, 23_001, 23_002], &[23_001, 23_002]);
    }
}
