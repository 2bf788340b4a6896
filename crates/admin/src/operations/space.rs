//! `stentor space`: the accounts and rooms that take the most space.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::Key;
use stentor_entities::chores::space::Measure;
use tokio::sync::Semaphore;

use super::files;
use crate::cli::table;
use crate::inputs::Domain;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, MEASURED_AT_ONCE};
use crate::walk::{Owners, Walk};
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

/// The default length of a ranking.
pub const LARGEST: u16 = 20;

/// Counts read all the data, so those of one process take turns.
static TURN: Semaphore = Semaphore::const_new(1);

fn largest() -> u16 {
    LARGEST
}

/// Declares one of the three commands, which have the same input.
macro_rules! ranking {
    ($(#[$doc:meta])* $name:ident, $command:literal, $header:expr, $count:ident) => {
        $(#[$doc])*
        #[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            /// Count only at this domain
            #[arg(long)]
            pub host: Option<Domain>,
            /// The length of the list
            #[arg(long, default_value_t = LARGEST, value_parser = clap::value_parser!(u16).range(1..=500))]
            #[serde(default = "largest")]
            #[schemars(range(min = 1, max = 500))]
            pub limit: u16,
        }

        impl Operation for $name {
            const ABOUT: About = About::new($command, Role::Read, Effect::Reads).level(1).long();
            type Output = Space;

            fn target(&self) -> Target {
                Target::filtered(self.host.as_deref().map(String::as_str))
            }

            async fn run(self, context: &Context, caller: &Caller) -> Answer<Space> {
                let limit = usize::from(self.limit);
                if !(1..=CONTROL_PAGE_ENTRIES_MAX).contains(&limit) {
                    let message = format!("limit must be from 1 to {CONTROL_PAGE_ENTRIES_MAX}");
                    return Err(ControlError::bad_request(message));
                }
                let scope = context.scope(self.host.as_ref(), caller)?;
                tokio::select! {
                    space = async {
                        let _turn = TURN.acquire().await;
                        $count(context, caller, scope, limit).await
                    } => space,
                    () = gone(caller) => Err(ControlError::unavailable("nobody waits for the count any more")),
                }
            }

            fn lines(&self, space: &Space) -> Vec<String> {
                space.lines($header)
            }
        }
    };
}

ranking! {
    /// List the accounts that have the most messages and other data in the store
    ///
    /// This reads all of them, beside the server's other work. On a large server it takes minutes.
    Accounts, "space.accounts", ["ACCOUNT", "MESSAGES", "SIZE"], of_accounts
}
ranking! {
    /// List the rooms that have the most messages and other data in the store
    Rooms, "space.rooms", ["ROOM", "MESSAGES", "SIZE"], of_rooms
}
ranking! {
    /// List the accounts whose uploaded files take the most space
    Files, "space.files", ["ACCOUNT", "FILES", "SIZE"], of_files
}

/// Accounts or rooms by their size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Space {
    /// The largest first.
    pub entries: Vec<SpaceEntry>,
    /// The number of accounts or rooms that were counted.
    pub owners: u64,
    /// The messages or files of all of them.
    pub count: u64,
    /// Their size.
    pub bytes: u64,
}

/// The size of an account or a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SpaceEntry {
    /// Its address.
    pub jid: String,
    /// The number of its messages, or of its files.
    pub count: u64,
    /// The size of its data, without what the store adds or saves.
    pub bytes: u64,
}

impl Space {
    fn lines(&self, header: [&str; 3]) -> Vec<String> {
        let rows = self.entries.iter().map(|it| vec![it.jid.clone(), it.count.to_string(), size(it.bytes)]);
        let sum = vec![format!("all {}", self.owners), self.count.to_string(), size(self.bytes)];
        table(&header, &rows.chain([sum]).collect::<Vec<_>>())
    }
}

/// Bytes as people read them: `512 B`, `1.5 MiB`.
pub(super) fn size(bytes: u64) -> String {
    let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    match units.iter().find(|(_, bits)| bytes >> bits > 0) {
        Some((unit, bits)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes} B"),
    }
}

/// Resolves when a caller that wanted to see the progress has left.
async fn gone(caller: &Caller) {
    match &caller.progress {
        Some(progress) => progress.closed().await,
        None => std::future::pending().await,
    }
}

async fn of_accounts(
    context: &Context,
    caller: &Caller,
    scope: Option<String>,
    limit: usize,
) -> Answer<Space> {
    rank(context, caller, Walk::new(context, Owners::Accounts, scope.as_deref()), limit).await
}

async fn of_rooms(context: &Context, caller: &Caller, scope: Option<String>, limit: usize) -> Answer<Space> {
    rank(context, caller, Walk::new(context, Owners::Rooms, scope.as_deref()), limit).await
}

async fn of_files(context: &Context, _: &Caller, scope: Option<String>, limit: usize) -> Answer<Space> {
    let ranking = files::of(context)?.ranking(scope, limit).await?;
    let entries = ranking.largest.into_iter().map(|it| SpaceEntry {
        jid: it.account,
        count: it.files,
        bytes: it.bytes,
    });
    Ok(Space {
        entries: entries.collect(),
        owners: ranking.accounts,
        count: ranking.all.files,
        bytes: ranking.all.bytes,
    })
}

async fn rank(context: &Context, caller: &Caller, mut walk: Walk<'_>, limit: usize) -> Answer<Space> {
    let mut space = Space::default();
    while let Some(page) = walk.next().await? {
        for owners in page.chunks(MEASURED_AT_ONCE) {
            for entry in try_join_all(owners.iter().map(|owner| measure(context, owner))).await? {
                (space.owners, space.count) = (space.owners + 1, space.count + entry.count);
                space.bytes += entry.bytes;
                space.entries.push(entry);
            }
        }
        space.entries.sort_by(|one, other| (other.bytes, &one.jid).cmp(&(one.bytes, &other.jid)));
        space.entries.truncate(limit);
        caller.report(format!("counted {}, with {}", space.owners, size(space.bytes)));
    }
    Ok(space)
}

async fn measure(context: &Context, owner: &Key) -> Answer<SpaceEntry> {
    let mut measure = Measure::default();
    loop {
        let queries = measure.queries(owner);
        if queries.is_empty() {
            return Ok(SpaceEntry {
                jid: owner.jid().to_string(),
                count: measure.messages,
                bytes: measure.bytes,
            });
        }
        measure.add(&context.rows(owner, queries).await?);
    }
}
