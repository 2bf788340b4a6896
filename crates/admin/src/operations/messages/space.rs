//! `stentor space`: the accounts and rooms that take the most space.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::admin_tasks::storage_usage::StorageUsage;
use tokio::sync::Semaphore;

use super::files;
use crate::cli::{plural, table};
use crate::inputs::DomainInput;
use crate::limits::{CONCURRENT_MEASUREMENTS_MAX, CONTROL_PAGE_ENTRIES_MAX};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// The default length of a ranking.
pub const DEFAULT_LIMIT: u16 = 20;

/// A count reads all the data, so a process runs only one at a time.
static COUNT_LOCK: Semaphore = Semaphore::const_new(1);

fn largest() -> u16 {
    DEFAULT_LIMIT
}

/// Declares one of the three commands, which have the same input.
macro_rules! ranking {
    ($(#[$doc:meta])* $name:ident, $command:literal, $header:expr, $count:ident) => {
        $(#[$doc])*
        #[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            /// Count only this domain
            #[arg(long)]
            pub host: Option<DomainInput>,
            /// The number of entries to list
            #[arg(long, default_value_t = DEFAULT_LIMIT, value_parser = clap::value_parser!(u16).range(1..=500))]
            #[serde(default = "largest")]
            #[schemars(range(min = 1, max = 500))]
            pub limit: u16,
        }

        impl Operation for $name {
            const METADATA: OperationMetadata = OperationMetadata::new($command, AdminRole::Read, OperationEffect::Reads).long_running();
            type Output = SpaceReport;

            fn target(&self) -> OperationTarget {
                OperationTarget::filtered(self.host.as_deref().map(String::as_str))
            }

            async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<SpaceReport> {
                let limit = usize::from(self.limit);
                if !(1..=CONTROL_PAGE_ENTRIES_MAX).contains(&limit) {
                    let message = format!("limit must be from 1 to {CONTROL_PAGE_ENTRIES_MAX}");
                    return Err(ControlError::bad_request(message));
                }
                let scope = context.scope(self.host.as_ref(), caller)?;
                tokio::select! {
                    space = async {
                        let _permit = COUNT_LOCK.acquire().await;
                        $count(context, caller, scope, limit).await
                    } => space,
                    () = wait_for_disconnect(caller) => Err(ControlError::unavailable("the count was cancelled, because the caller disconnected")),
                }
            }

            fn format_output(&self, space: &SpaceReport) -> Vec<String> {
                space.format_output($header)
            }
        }
    };
}

ranking! {
    /// List the accounts that have the most messages and other data in the store
    ///
    /// This reads all of them, beside the server's other work. On a large server it takes minutes.
    Accounts, "space.accounts", ["ACCOUNT", "MESSAGES", "SIZE"], rank_accounts
}
ranking! {
    /// List the rooms that have the most messages and other data in the store
    Rooms, "space.rooms", ["ROOM", "MESSAGES", "SIZE"], rank_rooms
}
ranking! {
    /// List the accounts whose uploaded files take the most space
    Files, "space.files", ["ACCOUNT", "FILES", "SIZE"], rank_files
}

/// Accounts or rooms by their size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Space")]
pub struct SpaceReport {
    /// The entries, largest first.
    pub entries: Vec<SpaceEntry>,
    /// The number of accounts or rooms that were counted.
    pub owners: u64,
    /// The total number of messages or files.
    pub count: u64,
    /// The total size in bytes.
    pub bytes: u64,
}

/// The size of an account or a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SpaceEntry {
    /// Its address.
    pub jid: String,
    /// The number of its messages, or of its files.
    pub count: u64,
    /// The size of the data in bytes, excluding the store's overhead and compression.
    pub bytes: u64,
}

impl SpaceReport {
    fn format_output(&self, header: [&str; 3]) -> Vec<String> {
        let rows = self
            .entries
            .iter()
            .map(|entry| vec![entry.jid.clone(), entry.count.to_string(), size(entry.bytes)]);
        let [owner_title, ..] = header;
        let owners = plural(self.owners, &owner_title.to_lowercase());
        let sum = vec![format!("total ({owners})"), self.count.to_string(), size(self.bytes)];
        table(&header, &rows.chain([sum]).collect::<Vec<_>>())
    }
}

/// Formats a number of bytes for people: `512 B`, `1.5 MiB`.
pub(crate) fn size(bytes: u64) -> String {
    let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    match units.iter().find(|(_, bits)| bytes >> bits > 0) {
        Some((unit, bits)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes} B"),
    }
}

/// Resolves when a caller that subscribed to progress reports has disconnected.
async fn wait_for_disconnect(caller: &Caller) {
    match &caller.progress {
        Some(progress) => progress.closed().await,
        None => std::future::pending().await,
    }
}

async fn rank_accounts(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<String>,
    limit: usize,
) -> OperationResult<SpaceReport> {
    rank(context, caller, EntityWalk::new(context, WalkTarget::Accounts, scope.as_deref()), limit).await
}

async fn rank_rooms(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<String>,
    limit: usize,
) -> OperationResult<SpaceReport> {
    rank(context, caller, EntityWalk::new(context, WalkTarget::Rooms, scope.as_deref()), limit).await
}

async fn rank_files(
    context: &AdminContext,
    _: &Caller,
    scope: Option<String>,
    limit: usize,
) -> OperationResult<SpaceReport> {
    let ranking = files::uploaded_files(context)?.ranking(scope, limit).await?;
    let entries = ranking.largest.into_iter().map(|usage| SpaceEntry {
        jid: usage.account,
        count: usage.files,
        bytes: usage.bytes,
    });
    Ok(SpaceReport {
        entries: entries.collect(),
        owners: ranking.accounts,
        count: ranking.all.files,
        bytes: ranking.all.bytes,
    })
}

async fn rank(
    context: &AdminContext,
    caller: &Caller,
    mut walk: EntityWalk<'_>,
    limit: usize,
) -> OperationResult<SpaceReport> {
    let mut space = SpaceReport::default();
    while let Some(page) = walk.next_page().await? {
        for owners in page.chunks(CONCURRENT_MEASUREMENTS_MAX) {
            for entry in try_join_all(owners.iter().map(|owner| measure(context, owner))).await? {
                space.owners += 1;
                space.count += entry.count;
                space.bytes += entry.bytes;
                space.entries.push(entry);
            }
        }
        space.entries.sort_by(|one, other| (other.bytes, &one.jid).cmp(&(one.bytes, &other.jid)));
        space.entries.truncate(limit);
        caller.report_progress(format!("counted {}, with {}", space.owners, size(space.bytes)));
    }
    Ok(space)
}

async fn measure(context: &AdminContext, owner: &EntityKey) -> OperationResult<SpaceEntry> {
    let mut storage_usage = StorageUsage::default();
    loop {
        let queries = storage_usage.queries(owner);
        if queries.is_empty() {
            return Ok(SpaceEntry {
                jid: owner.jid().to_string(),
                count: storage_usage.messages,
                bytes: storage_usage.bytes,
            });
        }
        storage_usage.add_results(&context.read_with_retry(owner, queries).await?);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_row_is_the_total_of_all_that_were_counted() {
        let entries = vec![SpaceEntry { jid: "juliet@example.org".to_owned(), count: 2, bytes: 5 }];
        let report = SpaceReport { entries, owners: 3, count: 4, bytes: 9 };
        let expected = [
            "ACCOUNT             FILES  SIZE",
            "juliet@example.org  2      5 B",
            "total (3 accounts)  4      9 B",
        ];
        assert_eq!(report.format_output(["ACCOUNT", "FILES", "SIZE"]), expected);
    }
}
