//! The `groups_file` of `mod_groups`. A line `[Name]` begins a group, and each further line is a member: `address` or
//! `address=Name`. With `[+Name]`, everybody sees the members.

use crate::collector::ImportCollector;
use crate::error::{MigrationError, Result};
use crate::groups::SharedGroups;
use crate::limits::VALUE_BYTES_MAX;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Reads the file. The accounts must have been read before.
pub(crate) fn read_groups(path: &Path, collector: &ImportCollector<'_>) -> Result {
    let mut text = String::new();
    let read =
        File::open(path).and_then(|file| file.take(VALUE_BYTES_MAX as u64 + 1).read_to_string(&mut text));
    if read.map_err(MigrationError::for_file(path))? > VALUE_BYTES_MAX {
        return Err(MigrationError::unreadable(
            path.display(),
            format!("it has more than {VALUE_BYTES_MAX} bytes; remove the file, or make it smaller"),
        ));
    }
    let mut groups = SharedGroups::default();
    let mut current = "";
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.is_empty()) {
        if let Some(name) = line.strip_circumfix('[', ']') {
            current = name.trim_prefix('+');
            if current != name {
                collector.report_changed(
                    current,
                    "groups: it was public, and now only its members see each other",
                );
            }
            let group = groups.entry(current);
            group.name = current.into();
            group.label = current.into();
            group.displayed = vec![current.into()];
            continue;
        }
        let (jid, name) = line.split_once('=').unwrap_or((line, ""));
        match jid.split_whitespace().next().filter(|jid| jid.contains('@')) {
            Some(jid) => groups
                .entry(current)
                .add_member(&jid.to_lowercase(), Some(name.trim()).filter(|name| !name.is_empty())),
            None => collector.report_omitted(
                format!("{current} {line:.200}"),
                "members of groups: the address is invalid",
            )?,
        }
    }
    groups.finish(collector)
}
