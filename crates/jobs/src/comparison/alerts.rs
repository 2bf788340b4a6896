//! The alerts about differences between members. Two members that differ have the same text, so that the console shows
//! it once.

use std::collections::{BTreeMap, BTreeSet};

use super::ComparedClusterMember;
use crate::health::{AlertSubject, HealthAlert, summarize_names};
use crate::limits::{CLOCK_OFFSET_MAX, CLOCK_OFFSET_URGENT};

/// One alert for each way in which settings divide the members.
pub(super) fn settings_alerts(
    own: &ComparedClusterMember,
    others: &[ComparedClusterMember],
) -> Vec<HealthAlert> {
    if others.iter().all(|other| other.digest == own.digest) {
        return Vec::new();
    }
    let members = || others.iter().chain([own]);
    let names: BTreeSet<_> = members().flat_map(|member| member.settings.names()).collect();
    let mut divisions: BTreeMap<BTreeSet<BTreeSet<&str>>, Vec<String>> = BTreeMap::new();
    for name in names {
        let mut by_value: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
        for member in members() {
            by_value.entry(member.settings.get(name)).or_default().insert(&member.name);
        }
        if by_value.len() > 1 {
            divisions.entry(by_value.into_values().collect()).or_default().push(name.to_owned());
        }
    }
    let mut alerts = Vec::new();
    for (groups, settings) in divisions {
        alerts.push(AlertSubject::Settings.warning(format!(
            "The cluster members differ in {}: one value is in force on {}. Give all members the same settings, \
             and reload them.",
            summarize_names(&settings),
            Vec::from_iter(groups.into_iter().map(summarize)).join("; another on ")
        )));
    }
    alerts
}

/// The alert for members that use different folders of uploads.
pub(super) fn upload_folder_alert(
    own: &ComparedClusterMember,
    others: &[ComparedClusterMember],
) -> Option<HealthAlert> {
    let mut by_folder: BTreeMap<u64, BTreeSet<&str>> = BTreeMap::new();
    let mut is_used = false;
    for member in others.iter().chain([own]) {
        if let Some(folder) = member.upload_folder {
            is_used |= folder.is_used;
            by_folder.entry(folder.id).or_default().insert(&member.name);
        }
    }
    let groups: BTreeSet<_> = by_folder.into_values().collect();
    (is_used && groups.len() > 1).then(|| {
        AlertSubject::Settings.warning(format!(
            "The cluster members do not share their uploads, so each serves only some files: one folder is used by \
             {}. Make web.uploads one shared folder, or use a bucket.",
            Vec::from_iter(groups.into_iter().map(summarize)).join("; another by ")
        ))
    })
}

fn summarize(group: BTreeSet<&str>) -> String {
    summarize_names(&Vec::from_iter(group.into_iter().map(str::to_owned)))
}

/// One alert for each offset from this member's clock that is too large.
pub(super) fn clock_alerts(
    own: &ComparedClusterMember,
    others: &[ComparedClusterMember],
) -> Vec<HealthAlert> {
    let mut by_offset: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for other in others {
        let seconds = other.clock_offset.unsigned_abs().saturating_add(500) / 1_000;
        if seconds > CLOCK_OFFSET_MAX.as_secs() {
            let is_urgent = seconds >= CLOCK_OFFSET_URGENT.as_secs();
            let offset = (other.clock_offset > 0, describe_seconds(seconds), is_urgent);
            by_offset.entry(offset).or_default().push(other.name.clone());
        }
    }
    let mut alerts = Vec::new();
    for ((are_ahead, offset, is_urgent), names) in by_offset {
        let names = summarize_names(&names);
        let (ahead, behind) = if are_ahead { (&names, &own.name) } else { (&own.name, &names) };
        let text = format!(
            "The clock of {ahead} is about {offset} ahead of the clock of {behind}. Synchronise the clocks of all \
             cluster members, for example with NTP."
        );
        alerts.push(HealthAlert { is_urgent, ..AlertSubject::Member.warning(text) });
    }
    alerts
}

/// The duration in the largest unit of which it has at least two.
fn describe_seconds(seconds: u64) -> String {
    let units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")];
    let (length, unit) =
        units.into_iter().find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "seconds"));
    format!("{} {unit}", (seconds + length / 2) / length)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, json};
    use stentor_config::SharedSettings;

    use super::*;

    fn member(name: &str, settings: Value, clock_offset: i64) -> ComparedClusterMember {
        let settings: Arc<SharedSettings> = Arc::new(serde_json::from_value(settings).unwrap());
        ComparedClusterMember {
            name: name.to_owned(),
            digest: settings.digest(),
            settings,
            clock_offset,
            upload_folder: None,
        }
    }

    fn first_sentences(alerts: &[HealthAlert]) -> Vec<(&str, bool)> {
        alerts.iter().map(|alert| (alert.text.split(". ").next().unwrap(), alert.is_urgent)).collect()
    }

    #[test]
    fn each_member_names_the_same_differences() {
        let mut members = [
            member("a", json!({ "equal": 1, "x": 1, "y": 1, "z": 1 }), 0),
            member("b", json!({ "equal": 1, "z": 2 }), 0),
            member("c", json!({ "equal": 1, "x": 1, "y": 1 }), 0),
        ];
        let expected = [
            (
                "The cluster members differ in z: one value is in force on a; another on b; another on c",
                false,
            ),
            ("The cluster members differ in x, y: one value is in force on a, c; another on b", false),
        ];
        for _ in 0..members.len() {
            assert_eq!(first_sentences(&settings_alerts(&members[0], &members[1..])), expected);
            members.rotate_left(1);
        }
    }

    #[test]
    fn large_clock_offsets_are_named() {
        let others = [("b", 9_000), ("c", -45_000), ("d", 599_990), ("e", 600_400)];
        let others = others.map(|(name, offset)| member(name, json!({}), offset));
        let expected = [
            ("The clock of a is about 45 seconds ahead of the clock of c", false),
            ("The clock of d, e is about 10 minutes ahead of the clock of a", true),
        ];
        assert_eq!(first_sentences(&clock_alerts(&member("a", json!({}), 0), &others)), expected);
    }
}
