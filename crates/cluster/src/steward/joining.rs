//! The steward before it has joined. It checks whether a live member prevents that, and asks the register to join.

use super::desk::{Desk, Wish};
use super::{Ending, Question};
use stentor_engine::RegisterRequest;

/// The number of observed renewals that proves a member alive. One is not enough, because it may have been under way
/// when the process was killed.
const RENEWALS_OF_THE_LIVING: u32 = 2;

/// Does everything that is possible at `now`. Returns the reason if the attempt to join is over.
pub(super) fn step(now: u64, desk: &mut Desk) -> Option<Ending> {
    if desk.questions.is_under_way(Question::Join) {
        return None;
    }
    if desk.wish != Wish::Stay {
        return Some(Ending::Left);
    }
    desk.keep_table(now);
    if !desk.may_decide() {
        return None;
    }
    let opposed = desk.opposed(None);
    if opposed.is_empty() {
        desk.ask(now, RegisterRequest::Join(desk.info.clone()));
        return None;
    }
    let is_alive = |member| desk.watch.renewals(member) >= RENEWALS_OF_THE_LIVING;
    if let Some((_, ending)) = opposed.into_iter().find(|(member, _)| is_alive(*member)) {
        return Some(ending);
    }
    desk.ask(now, RegisterRequest::Leases);
    let silent = desk.silent(None);
    if !silent.is_empty() && desk.may_change(now) {
        desk.change(now, desk.fence(&silent, |member| desk.watch.is_fresh(member)));
    }
    None
}
