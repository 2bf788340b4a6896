//! Joins the cluster: checks whether a live member prevents it, and sends the join request to the register.

use super::state::{ClusterMembershipIntent, CoordinatorState};
use super::{ClusterMembershipEnd, RegisterRequestKind};
use stentor_engine::RegistryRequest;

/// The number of observed renewals that proves a member alive. One is not enough, because it may have been in flight
/// when the process was killed.
const LIVENESS_RENEWALS_MIN: u32 = 2;

/// Does everything that is possible at `now`. Returns the reason if the attempt to join is over.
pub(super) fn step(now: u64, state: &mut CoordinatorState) -> Option<ClusterMembershipEnd> {
    if state.requests.is_in_flight(RegisterRequestKind::Join) {
        return None;
    }
    if state.intent != ClusterMembershipIntent::Stay {
        return Some(ClusterMembershipEnd::Left);
    }
    state.refresh_table(now);
    if !state.may_decide() {
        return None;
    }
    let incompatible = state.incompatible_members(None);
    if incompatible.is_empty() {
        state.send_request(now, RegistryRequest::Join(state.info.clone()));
        return None;
    }
    let is_alive = |member| state.lease_monitor.renewals(member) >= LIVENESS_RENEWALS_MIN;
    if let Some((_, membership_end)) = incompatible.into_iter().find(|(member, _)| is_alive(*member)) {
        return Some(membership_end);
    }
    state.send_request(now, RegistryRequest::Leases);
    let silent = state.silent_members(None);
    if !silent.is_empty() && state.may_change(now) {
        state.change(now, state.fence(&silent, |member| state.lease_monitor.is_fresh(member)));
    }
    None
}
