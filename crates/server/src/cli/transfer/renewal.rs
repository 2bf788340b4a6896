//! A second run: how an owner differs from what an earlier run has brought, and the portions that bring the difference.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use stentor_admin::cli::{Failure, Terminal};
use stentor_admin::operations::transfer;
use stentor_entities::transfer::alias_of;
use stentor_import::{Earlier, Error, Plan};
use stentor_transfer::{Contents, Cursor, Kind, Known, Message, Owner, Piece, Portion, Question, Renewal};

use super::server::ask;

/// The reason for an owner that no import changes any more.
pub(super) const USED: &str = "any changes: it was used here since an earlier run, so it stays as it is";
/// The reason for an account that seems to have been removed and registered again. It must not inherit the archive.
const OTHER_PERSON: &str = "accounts: another person may have its name now, so it is disabled, and nothing new has come. \
                            Remove it here, and run the import again";
/// The digest of the ban of an account that the old server has removed.
const REMOVED: u64 = 1;

/// The running server, as a second run asks it.
pub(super) struct Server<'a>(pub &'a Terminal);

impl Server<'_> {
    fn ask<T: DeserializeOwned>(&self, question: &Question) -> Result<T, Failure> {
        ask(self.0, &transfer::Earlier { json: serde_json::to_string(question).unwrap_or_default() })
    }
}

impl Earlier for Server<'_> {
    fn owners(&self, domain: &str, take: &mut dyn FnMut(Known) -> Result<(), Error>) -> Result<(), Error> {
        let mut next = Some(Cursor::default());
        while let Some(cursor) = next {
            let page: Vec<Known>;
            (page, next) = self
                .ask(&Question::Owners(domain.to_owned(), cursor))
                .map_err(|failure| Error::unreadable("the running server", failure.message))?;
            page.into_iter().try_for_each(&mut *take)?;
        }
        Ok(())
    }
}

/// How the sources differ from what the server has of an owner.
pub(super) enum Difference {
    /// No run has finished the owner.
    New,
    /// Nothing has changed.
    None,
    /// These kinds have changed.
    Changed(BTreeSet<Kind>),
    /// The sources no longer have the owner. The portion disables or ends it, and the text reports that.
    Removed(Box<Portion>, &'static str),
    /// An earlier run has done that.
    RemovedBefore,
    /// The owner stays as it is, for this reason.
    Refused(&'static str),
}

impl Difference {
    pub(super) fn of(plan: &Plan<'_>) -> Self {
        let Some(known) = &plan.known else { return Self::New };
        let (before, now) = (&known.contents.digests, &plan.contents.digests);
        let is_account = matches!(plan.contents.owner, Owner::Account(_));
        let was_removed = before.get(&Kind::Disabled) == Some(&REMOVED);
        // Servers leave some data of a removed account behind. An account of a directory never had a password.
        let is_removed = match is_account {
            true => before.contains_key(&Kind::Last) && !now.contains_key(&Kind::Last),
            false => now.is_empty(),
        };
        let changed = before.keys().chain(now.keys()).filter(|kind| before.get(kind) != now.get(kind));
        let changed: BTreeSet<Kind> = changed.copied().collect();
        let has_other_password = is_account && changed.contains(&Kind::Last);
        if known.is_used {
            Self::Refused(USED)
        } else if known.contents.origin != plan.contents.origin && !changed.is_empty() {
            Self::Refused("its changes: it came from other sources, and a second run must name the same")
        } else if is_removed && was_removed {
            Self::RemovedBefore
        } else if is_removed {
            let reason = match is_account {
                true => "accounts: the old server has removed it, so it is disabled here",
                false => "the old server has removed it, so it is removed here too",
            };
            Self::Removed(removal(plan, known, is_account), reason)
        } else if has_other_password && was_removed {
            Self::Refused(OTHER_PERSON)
        } else if has_other_password && plan.has_lost_archive {
            Self::Removed(removal(plan, known, is_account), OTHER_PERSON)
        } else if changed.is_empty() {
            Self::None
        } else {
            Self::Changed(changed)
        }
    }
}

/// The portion that disables an account, or ends any other owner.
fn removal(plan: &Plan<'_>, known: &Known, is_account: bool) -> Box<Portion> {
    let renewal = Renewal { after: known.revision.clone(), is_removed: !is_account, ..Renewal::default() };
    let mut portion =
        Portion { source: plan.source.clone(), is_last: true, renewal: Some(renewal), ..Portion::default() };
    if is_account {
        portion.pieces.push(Piece::Disabled { reason: Some("it was removed at the old server".to_owned()) });
        let contents = portion.contents.insert(Contents { fingerprint: None, ..known.contents.clone() });
        contents.digests.insert(Kind::Disabled, REMOVED);
    }
    Box::new(portion)
}

/// Turns the portions of a plan into those of a renewal.
pub(super) struct Renewer<'a> {
    server: Server<'a>,
    /// The changed kinds that no portion has replaced yet.
    kinds: BTreeSet<Kind>,
    /// The messages that wait here, and have not been seen waiting in the source yet. By alias, with their entries.
    waiting: BTreeMap<String, u64>,
    /// The number of pieces in the portions so far.
    pieces: u64,
    /// True if the account is no longer disabled in the source.
    pub lifts_ban: bool,
}

impl<'a> Renewer<'a> {
    /// Leaves only the changed `kinds` in the plan.
    pub(super) fn new(
        terminal: &'a Terminal,
        plan: &mut Plan<'_>,
        kinds: BTreeSet<Kind>,
    ) -> Result<Self, Failure> {
        plan.keep(|kind| kinds.contains(&kind));
        let (server, owner, mut waiting) = (Server(terminal), &plan.contents.owner, BTreeMap::new());
        let mut next = (matches!(owner, Owner::Account(_)) && kinds.contains(&Kind::Messages)).then_some(0);
        while let Some(after) = next {
            let page: Vec<(String, u64)> = server.ask(&Question::Waiting(owner.clone(), after))?;
            next = page.last().map(|(_, entry)| *entry);
            waiting.extend(page);
        }
        let lifts_ban =
            kinds.contains(&Kind::Disabled) && !plan.contents.digests.contains_key(&Kind::Disabled);
        Ok(Self { server, kinds, waiting, pieces: 0, lifts_ban })
    }

    /// Removes the messages that the server has from a portion, and adds what the server has to delete.
    pub(super) fn reduce(&mut self, plan: &Plan<'_>, portion: &mut Portion) -> Result<(), Failure> {
        let after = plan.known.as_ref().map(|known| known.revision.clone()).unwrap_or_default();
        let mut renewal = Renewal { after, ..Renewal::default() };
        let id_of = |piece: &Piece| if let Piece::Message(it) = piece { it.id.clone() } else { None };
        let ids: Vec<String> = portion.pieces.iter().filter_map(id_of).collect();
        let archived: Vec<(String, u64)> = match ids.is_empty() {
            true => Vec::new(),
            false => self.server.ask(&Question::Archived(plan.contents.owner.clone(), ids))?,
        };
        let archived = BTreeMap::from_iter(archived);
        portion.pieces.retain(|piece| match piece {
            Piece::Message(message) => self.sort_message(message, &archived, &mut renewal),
            _ => {
                // A kind is deleted as late as possible, so that a break does not leave a ban or a block list missing.
                renewal.replaced.extend(self.kinds.take(&plan.kind(piece)));
                true
            }
        });
        if portion.is_last {
            renewal.replaced.extend(&self.kinds);
            renewal.delivered.extend(self.waiting.values());
        }
        (portion.from, portion.renewal) = (self.pieces, Some(renewal));
        self.pieces += portion.pieces.len() as u64;
        Ok(())
    }

    /// Notes whether a message still waits, and returns true if the server needs it.
    /// `archived` has the entries of those that its archive has.
    fn sort_message(
        &mut self,
        message: &Message,
        archived: &BTreeMap<String, u64>,
        renewal: &mut Renewal,
    ) -> bool {
        let id = message.id.as_deref().unwrap_or_default();
        match archived.get(id) {
            // A copy that only waits here counts as delivered, so this one takes its place.
            None if message.is_archived || !message.is_waiting => true,
            _ if !message.is_waiting || self.waiting.remove(&*alias_of(id)).is_some() => false,
            entry => {
                renewal.waiting.extend(entry.map(|entry| (id.to_owned(), *entry)));
                true
            }
        }
    }
}
