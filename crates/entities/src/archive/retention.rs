//! Removes messages that are older than the archive should keep them (XEP-0313 3.2), the oldest first and a few at a
//! time. Entries that are not settled stay. The store knows who has such messages, and the runtime sends those entities
//! [`Command::Expire`](stentor_engine::Command::Expire). So no entity needs a timer for it.

use crate::Archive;
use crate::mail::{Mail, first_of};
use crate::state::Questions;
use stentor_engine::{Ask, Effects, LogId, Now, Query, Reply, Rows, Write};

/// Entries that are removed together.
const ENTRIES: u32 = 100;
/// Milliseconds between two removals.
const PAUSE: u64 = 100;
const DAY: u64 = 24 * 3_600 * 1_000;

/// The entity's questions, and what it continues with when old entries were read.
type Read<'a, T> = (&'a mut Questions<T>, T);

/// The removal of old entries from an entity's log, while one is under way.
#[derive(Debug, Default)]
pub(crate) struct Expiry(Option<Box<Run>>);

#[derive(Debug)]
struct Run {
    /// The last entry that was looked at.
    after: LogId,
    /// The first entry that is kept.
    before: LogId,
    /// The command that waits for the end.
    ask: Option<Ask>,
    step: Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The store reads the next entries.
    Reading,
    /// The store reads entries for limits that have changed since.
    Outdated,
    /// The timer runs.
    Pausing,
}

impl Archive {
    /// The first entry that is kept. `None` if all are kept.
    pub(crate) fn oldest_kept(self, now: Now) -> Option<LogId> {
        match self {
            Self::Days(days) => Some(first_of(now.unix.saturating_sub(u64::from(days) * DAY))),
            Self::Off | Self::Forever => None,
        }
    }
}

impl Expiry {
    /// Begins to remove the entries before the first that is kept. This replaces a removal under way.
    pub(crate) fn begin<T>(
        &mut self,
        oldest_kept: LogId,
        ask: Option<Ask>,
        read: Read<'_, T>,
        effects: &mut Effects,
    ) {
        let is_under_way = self.0.is_some();
        self.cancel(effects);
        let step = self.0.as_ref().map_or(Step::Pausing, |run| run.step);
        self.0 = Some(Box::new(Run { after: LogId(0), before: oldest_kept, ask, step }));
        if !is_under_way {
            self.go_on(read, effects);
        }
    }

    /// Removes no further entry. A command that waits is answered.
    pub(crate) fn cancel(&mut self, effects: &mut Effects) {
        let Some(run) = &mut self.0 else { return };
        run.before = LogId(0);
        if run.step == Step::Reading {
            run.step = Step::Outdated;
        }
        run.ask.take().into_iter().for_each(|ask| effects.reply(ask, Reply::Done));
    }

    /// The timer has run out: asks the store for the next entries.
    pub(crate) fn go_on<T>(&mut self, (questions, then): Read<'_, T>, effects: &mut Effects) {
        let Some(run) = self.0.as_mut().filter(|run| run.step == Step::Pausing) else { return };
        run.step = Step::Reading;
        let (after, before, limit) = (run.after, run.before, ENTRIES);
        let query = Query::LogBetween { contact: None, after, before, is_backward: false, limit };
        questions.ask(then, vec![query], effects);
    }

    /// Removes the old entries that the store has read, and returns them. If there may be more, it sets `timer`.
    pub(crate) fn remove(
        &mut self,
        rows: &[Rows],
        is_under_way: impl Fn(LogId) -> bool,
        mail: &Mail,
        timer: u64,
        effects: &mut Effects,
    ) -> Vec<LogId> {
        let Some(mut run) = self.0.take_if(|run| run.step != Step::Pausing) else { return Vec::new() };
        let mut removed = Vec::new();
        let reply = match rows {
            _ if run.step == Step::Outdated => None,
            [Rows::Log(rows)] => {
                // An answer to an earlier entity with this address can have later entries.
                let ids: Vec<LogId> = rows.iter().map(|row| row.id).filter(|id| *id < run.before).collect();
                for range in ids.split(|id| is_under_way(*id)) {
                    let Some((&first, &last)) = range.first().zip(range.last()) else { continue };
                    effects.write(Write::Trim { first, last });
                    removed.extend(range);
                }
                let gone = rows.iter().filter(|row| removed.binary_search(&row.id).is_ok());
                gone.for_each(|row| super::aliases::forget(row, effects));
                run.after = rows.last().map_or(run.after, |row| row.id);
                (rows.len() < ENTRIES as usize).then_some(Reply::Done)
            }
            _ => Some(Reply::Failed),
        };
        match (reply, run.ask) {
            (None, _) => {
                effects.timer(PAUSE, timer);
                run.step = Step::Pausing;
                self.0 = Some(run);
            }
            (Some(reply), Some(ask)) => {
                if reply == Reply::Done {
                    mail.end_check(effects);
                }
                effects.reply(ask, reply);
            }
            (Some(_), None) => {}
        }
        removed
    }
}
