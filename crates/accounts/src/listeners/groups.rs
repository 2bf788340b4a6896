//! The account's side of [groups]: it puts their members on its roster, and their rooms among its
//! bookmarks.

use crate::user::{
    AccountFact, AccountListener, AccountView, FilterStage, FilterStep, HandlerResponse, HandlerResult,
    IqRequest, IqTarget, RequestOrigin, and_then, exclusive, query_then, respond_with,
};
use serde::{Deserialize, Serialize};
use stentor_engine::{InjectedBugs, QueryResult, StoredRecord};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::account_model::profile::{contact_name, contact_name_queries};
use stentor_entity_core::account_model::{GroupMemberships, RestrictionScope};
use stentor_entity_core::groups::{
    self, ACCOUNT_RECORD, GroupMemberState, account_created_at, account_query,
};
use stentor_entity_core::protocol::accounts::{AddressList, ListAccountGroups};
use stentor_entity_core::protocol::groups::{
    GroupAccountCreation, GroupMemberChange, GroupMemberRemoval, GroupMembership, GroupUpdate,
    GroupUpdateAck, KeepRestriction,
};
use stentor_entity_core::protocol::nodes::SetBookmark;
use stentor_entity_core::protocol::{InternalElement, json};
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_entity_core::transfer::ImportResult;
use stentor_transfer::TransferRecord;
use stentor_xmpp::{Stanza, StanzaKind, is_guest};

/// Groups of one account. A further one does not take it as a member.
const GROUPS_MAX: usize = 1_000;

/// The groups of an account.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct AccountGroups {
    v: u8,
    /// The version of the last update.
    version: u64,
    #[serde(flatten)]
    groups: GroupMemberships,
    /// True if all its groups know its name, or are about to. Those from before format level 6 do not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_name_reported: bool,
}

type AccountGroupsView<'a> = AccountView<'a, AccountGroups>;

impl AccountListener for AccountGroups {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(ACCOUNT_RECORD, |joined, record| *joined = stored::decode(record).unwrap_or_default())];

    #[inline]
    fn on_fact(account: &mut AccountGroupsView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::Created | AccountFact::Imported => account.report_creation(),
            AccountFact::CreatedRestricted => account.keep_restriction(true),
            AccountFact::Removing { .. } => account.report_removal(),
            AccountFact::MemberStateChanged
            | AccountFact::ProfileChanged
            | AccountFact::AssignedNameChanged => account.report_change(),
            AccountFact::PresenceSent(_)
                if account.existing_state().is_some_and(|own| !own.is_name_reported) =>
            {
                account.report_change()
            }
            _ => {}
        }
    }

    /// A user who blocks the server's domain is still in its groups.
    #[inline]
    fn filter_incoming(
        account: &mut AccountGroupsView<'_>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        if filter_stage != FilterStage::First
            || stanza.kind() != StanzaKind::Iq
            || !GroupUpdate::is_in(stanza)
        {
            return FilterStep::Continue;
        }
        if account.status().exists {
            account.handle_iq(RequestOrigin::Server, IqTarget::Operator, stanza);
        } else if let Some(update) = GroupUpdate::from_stanza(stanza) {
            account.refuse(update);
        }
        FilterStep::CONSUMED
    }

    fn group_memberships(&self) -> Option<&GroupMemberships> {
        Some(&self.groups)
    }

    fn export(record: &StoredRecord) -> Vec<TransferRecord> {
        let is_kept = |groups: GroupMemberships| groups.has_former_restriction();
        if &*record.key == ACCOUNT_RECORD && stored::decode(&record.value).is_some_and(is_kept) {
            return vec![TransferRecord::Restricted];
        }
        Vec::new()
    }

    fn import(
        account: &mut AccountGroupsView<'_>,
        record: &TransferRecord,
        _: &mut Vec<String>,
    ) -> Option<ImportResult> {
        if !matches!(record, TransferRecord::Restricted) {
            return None;
        }
        account.keep_restriction(true);
        Some(Ok(()))
    }

    /// An update runs exclusively, since it changes bookmarks.
    fn handle_iq(
        account: &mut AccountGroupsView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        if iq_target == IqTarget::Operator && request.decode::<ListAccountGroups>().is_ok() {
            let address = |(id, _)| format!("{id}@{}", account.jid().domain());
            return Some(respond_with(&AddressList {
                addresses: account.groups.effective().map(address).collect(),
            }));
        }
        if iq_target != IqTarget::Operator {
            return None;
        }
        if let Ok(KeepRestriction { is_kept }) = request.decode() {
            account.keep_restriction(is_kept);
            return Some(Ok(HandlerResponse::Empty));
        }
        let update = request.decode().ok()?;
        Some(exclusive(|_: &mut AccountGroupsView<'_>, _| {
            query_then(account_query(), |account, request, rows| {
                check_update(account, request, update, &rows)
            })
        }))
    }
}

fn check_update(
    account: &mut AccountGroupsView<'_>,
    request: &IqRequest<'_>,
    update: GroupUpdate,
    query_result: &[QueryResult],
) -> HandlerResult {
    if update.version < account.version {
        return Ok(HandlerResponse::Deferred);
    }
    let before = account.groups.all().get(&update.id).cloned();
    let next = update.membership.as_ref();
    let is_full = next.is_some() && before.is_none() && account.groups.all().len() >= GROUPS_MAX;
    if is_full {
        let text = format!(
            "An account can be in at most {GROUPS_MAX} groups, so {} has left {}. Remove the account from \
                 another group first.",
            account.jid(),
            update.id
        );
        account.out.limit_reached(text);
    }
    if is_full || next.is_some_and(|next| Some(next.created) != account_created_at(query_result)) {
        account.refuse(update);
        return Ok(HandlerResponse::Deferred);
    }
    // The bookmarks come first. If the user is lost before the rest is stored, the update is retried.
    let room =
        |membership: Option<&GroupMembership>| membership.and_then(|membership| membership.room.clone());
    let left = room(before.as_ref()).filter(|left| Some(left) != room(next).as_ref());
    let removal =
        account.bookmark(request, left.map(|room| SetBookmark { room, name: None, old_name: None }));
    and_then(account, request, removal, move |account, request, _| {
        let addition = account.bookmark(request, bookmark_change(before.as_ref(), &update));
        and_then(account, request, addition, |account, _, rejection| {
            if let Some(text) = rejection.map(|error| error.text.unwrap_or_default()) {
                account.notify_limit(&format!("The room of your group could not be bookmarked. {text}"));
            }
            query_then(contact_name_queries(), |account: &mut AccountGroupsView<'_>, _, profile| {
                account.apply(update, contact_name(profile));
                Ok(HandlerResponse::Deferred)
            })
        })
    })
}

/// The parts of a membership that decide what a restricted account reaches.
fn reach_of(membership: &GroupMembership) -> (bool, bool, bool, Option<&str>) {
    (membership.is_restricted, membership.is_automatic, membership.is_dormant, membership.room.as_deref())
}

/// Adds or renames the bookmark of the group's room, if that is due. One that the user has removed does not come back.
fn bookmark_change(before: Option<&GroupMembership>, update: &GroupUpdate) -> Option<SetBookmark> {
    let Some(GroupMembership { name, room: Some(room), .. }) = &update.membership else { return None };
    let old_name =
        before.filter(|before| before.room.as_ref() == Some(room)).map(|before| before.name.clone());
    let is_due = old_name.as_ref() != Some(name) && (before.is_some() || !update.is_imported);
    is_due.then(|| SetBookmark { room: room.clone(), name: Some(name.clone()), old_name })
}

impl AccountGroupsView<'_> {
    /// Asks the host's groups of everybody to add the account. A guest joins none.
    fn report_creation(&mut self) {
        let Some(rules) = self.hosts().domains.rules(self.jid().domain()) else { return };
        if is_guest(self.jid()) {
            return;
        }
        let created = self.created();
        let reports =
            rules.groups_of_everybody.iter().map(|id| GroupAccountCreation { id: id.clone(), created });
        let reports: Vec<_> = reports.collect();
        self.post_to_groups(&reports);
    }

    fn report_removal(&mut self) {
        let reports = self
            .groups
            .all()
            .iter()
            .map(|(id, membership)| GroupMemberRemoval { id: id.clone(), created: membership.created });
        let reports: Vec<_> = reports.collect();
        self.post_to_groups(&reports);
    }

    /// Makes each group send the account an update. The response to that has the current name and state, so older
    /// ones cannot overtake them.
    fn report_change(&mut self) {
        let has_groups = self.existing_state().is_some_and(|own| !own.groups.all().is_empty());
        if !has_groups {
            return;
        }
        let reports: Vec<_> =
            self.groups.all().keys().map(|id| GroupMemberChange { id: id.clone() }).collect();
        self.post_to_groups(&reports);
        if !std::mem::replace(&mut self.is_name_reported, true) {
            self.store();
        }
    }

    fn store(&mut self) {
        let record = json(&**self);
        self.out.put(STATE, ACCOUNT_RECORD, record);
    }

    fn post_to_groups(&mut self, reports: &[impl InternalElement]) {
        let key = groups::key(self.jid());
        let messages: Vec<_> =
            reports.iter().map(|report| (key.clone(), report.to_message(self.jid(), key.jid()))).collect();
        self.post(messages);
    }

    /// Passes a change to the listener that manages the bookmarks, as a part of this request.
    fn bookmark(&mut self, request: &IqRequest<'_>, change: Option<SetBookmark>) -> HandlerResult {
        change.map_or(Ok(HandlerResponse::Empty), |change| {
            self.call_next(IqTarget::Operator, &IqRequest { payload: change.to_element(), ..*request })
        })
    }

    /// Responds that the account cannot be a member.
    fn refuse(&mut self, update: GroupUpdate) {
        self.confirm(update, None, None);
    }

    fn confirm(&mut self, update: GroupUpdate, missing: Option<usize>, profile_name: Option<String>) {
        let GroupUpdate { id, version, .. } = update;
        let local = self.jid().local().unwrap_or_default().to_owned();
        let key = groups::key(self.jid());
        let state =
            if self.groups.is_excluded_from(&id) { GroupMemberState::Excluded } else { self.member_state() };
        let ack = GroupUpdateAck { id, version, local, missing, profile_name, state }.to_command(key.jid());
        self.out.relay(key, ack);
    }

    /// Sets or lifts the restriction that needs no restricted group.
    fn keep_restriction(&mut self, is_kept: bool) {
        if self.groups.keeps_restriction() == is_kept {
            return;
        }
        let scope_before = self.groups.scope();
        self.v = 1;
        self.groups.set_kept_restriction(is_kept);
        self.on_reach_changed(scope_before);
        self.store();
    }

    /// Updates the open sessions, and lets the groups of everybody ask whether they count for the account.
    fn on_reach_changed(&mut self, scope_before: RestrictionScope) {
        self.apply_restriction(scope_before != RestrictionScope::None);
        if self.groups.scope() == scope_before {
            return;
        }
        let automatic = self.groups.all().iter().filter(|(_, membership)| membership.is_automatic);
        let reports: Vec<_> = automatic.map(|(id, _)| GroupMemberChange { id: id.clone() }).collect();
        if !reports.is_empty() {
            self.post_to_groups(&reports);
        }
    }

    fn apply(&mut self, update: GroupUpdate, profile_name: Option<String>) {
        let label = update.membership.as_ref().map_or("", |membership| &membership.name);
        let keeps = update.membership.is_none()
            && self.hosts().injected_bugs.is_enabled(InjectedBugs::KEEP_CONTACTS_OF_A_GROUP);
        let missing = if keeps { 0 } else { self.share_contacts(&update) };
        self.v = 1;
        self.version = update.version;
        self.is_name_reported |= self.groups.all().is_empty();
        let scope_before = self.groups.scope();
        let level = self.hosts().level;
        let before = self.groups.apply(&update, level);
        if before.as_ref().map(reach_of) != update.membership.as_ref().map(reach_of) {
            self.on_reach_changed(scope_before);
        }
        self.store();
        if missing > 0 {
            let jid = self.jid();
            let limit = self.hosts().limits.roster_items_max;
            let text = format!(
                "The roster of {jid} is limited to {limit} contacts, so it lacks {missing} of the group {label}. \
                 Raise limits.roster_contacts_max."
            );
            self.notify_limit(&text);
        }
        self.confirm(update, Some(missing), profile_name);
    }
}
