//! `stentor room set`: one call that makes a room what a backend wants it to be.

use std::collections::BTreeSet;

use clap::{Args, ValueEnum};
use futures_util::{StreamExt, TryStreamExt, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, FormatChange, FormatLevel};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::{
    DeclaredPerson, RoomDeclaration, RoomDeclared, UserCreatedPolicy,
};
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_xmpp::{BareJid, IqType};

use super::rooms::require_room_service;
use crate::cli::table;
use crate::inputs::{AccountJid, RoomJid, RoomMemberInput, RoomValues};
use crate::limits::{AUDIT_ADDRESSES_MAX, CONCURRENT_PROFILE_READS_MAX};
use crate::operations::programs::sending::validate_text;
use crate::operations::shared::account_lookup;
use crate::operations::shared::room_members::{RoomMemberState, UnsubscribedReason, settled_members};
use crate::operations::shared::room_settings::{
    AFFILIATION_SETTINGS, SettingAssignment, changes, check_setting_names, check_setting_values,
};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Create or change a room with its settings and members, in one step that can be repeated
///
/// Settings and people that are not named stay as they are, and so do bans. A new room is a private chat: hidden, only for members, and
/// its members get its messages without joining. A member without a nickname gets the name in their profile.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = false))]
pub struct SetRoom {
    /// The room's address
    pub room: RoomJid,
    /// A setting, such as roomname=Order 17. `stentor room show` lists the names
    #[arg(value_name = "NAME=VALUE")]
    #[serde(default)]
    pub settings: Vec<SettingAssignment>,
    /// An owner, as ADDRESS or ADDRESS=NICKNAME
    #[arg(long = "owner", value_name = "PERSON")]
    #[serde(default)]
    pub owners: Vec<RoomMemberInput>,
    /// An admin, as ADDRESS or ADDRESS=NICKNAME
    #[arg(long = "admin", value_name = "PERSON")]
    #[serde(default)]
    pub admins: Vec<RoomMemberInput>,
    /// A member, as ADDRESS or ADDRESS=NICKNAME
    #[arg(long = "member", value_name = "PERSON")]
    #[serde(default)]
    pub members: Vec<RoomMemberInput>,
    /// A person who loses their affiliation
    #[arg(long, value_name = "JID")]
    #[serde(default)]
    pub remove: Vec<AccountJid>,
    /// Remove all owners, admins and members who are not named
    #[arg(long)]
    #[serde(default)]
    pub remove_others: bool,
    /// No effect: people who are banned from the room always stay banned
    #[arg(long, hide = true)]
    #[serde(default)]
    #[schemars(extend("deprecated" = true))]
    pub keep_bans: bool,
    /// The action for a room that a user has created, for example by joining its address first [default: refuse, unless
    /// that user is named as an owner, or people are only removed]
    #[arg(long, value_name = "ACTION")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_user_created: Option<UserRoomAction>,
    /// A text for the people whose affiliation changes [default: they get no notice]
    #[arg(long, value_name = "TEXT")]
    pub notice: Option<String>,
    /// The settings as typed JSON values.
    #[arg(skip)]
    #[serde(flatten)]
    #[schemars(description = "")]
    pub values: RoomValues,
}

/// The action of `room set` for a room that a user has created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum UserRoomAction {
    /// Change only what is named, and warn
    Keep,
    /// Fail, and change nothing
    Refuse,
    /// Remove all people and settings, and set the room like a new one. Its messages stay
    #[value(alias = "take_over")]
    TakeOver,
}

/// A room after `room set`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeclaredRoom {
    /// True if the room did not exist before.
    pub created: bool,
    /// The named owners, admins and members, in this order.
    pub members: Vec<RoomMemberState>,
    /// True if a user had created the room, and no earlier call has taken it over.
    #[serde(default)]
    pub user_created: bool,
    /// The ways in which the room may differ from what the caller expects.
    #[serde(default)]
    pub warnings: Vec<String>,
}

impl SetRoom {
    /// Below format level 8, no room knows its creator.
    fn policy(&self, level: FormatLevel) -> UserCreatedPolicy {
        match self.if_user_created {
            None if level.allows(FormatChange::RoomCreators) && !self.is_only_removal() => {
                UserCreatedPolicy::RefuseUnnamed
            }
            None | Some(UserRoomAction::Keep) => UserCreatedPolicy::Keep,
            Some(UserRoomAction::Refuse) => UserCreatedPolicy::Refuse,
            Some(UserRoomAction::TakeOver) => UserCreatedPolicy::TakeOver,
        }
    }

    /// True if the call only removes people. A refusal would leave them in the room.
    fn is_only_removal(&self) -> bool {
        (self.remove_others || !self.remove.is_empty())
            && self.ranked().next().is_none()
            && changes(&self.settings, &self.values).is_empty()
    }

    fn ranked(&self) -> impl Iterator<Item = (&RoomMemberInput, RoomAffiliation)> {
        let ranks = [
            (&self.owners, RoomAffiliation::Owner),
            (&self.admins, RoomAffiliation::Admin),
            (&self.members, RoomAffiliation::Member),
        ];
        ranks.into_iter().flat_map(|(people, rank)| people.iter().map(move |person| (person, rank)))
    }
}

impl Operation for SetRoom {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.set", AdminRole::Administer, OperationEffect::Changes).large_input();
    type Output = DeclaredRoom;

    /// A value may be the room's password, so the log has only the names of settings.
    fn target(&self) -> OperationTarget {
        let mut parts: Vec<String> =
            changes(&self.settings, &self.values).into_iter().map(|change| change.name).collect();
        let ranked = self.ranked().map(|(person, rank)| format!("{} {}", rank.name(), person.jid));
        parts.extend(audited_people(ranked.chain(self.remove.iter().map(|jid| format!("none {jid}")))));
        parts.extend(self.remove_others.then(|| "remove others".to_owned()));
        parts
            .extend((self.if_user_created == Some(UserRoomAction::TakeOver)).then(|| "take over".to_owned()));
        OperationTarget::room(&self.room).detail(parts.join(", "))
    }

    fn validate(&self) -> OperationResult<()> {
        self.notice.as_deref().map_or(Ok(()), validate_text)?;
        if let Some(list) =
            self.settings.iter().find(|setting| AFFILIATION_SETTINGS.contains(&&*setting.name))
        {
            return Err(ControlError::refused(format!(
                "{} is not a setting here; name the people in `owners` and `admins`",
                list.name
            )));
        }
        check_setting_names(&self.settings)?;
        let settings = changes(&self.settings, &self.values);
        for setting in &settings {
            validate_text(&setting.to_string())?;
        }
        check_setting_values(settings)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<DeclaredRoom> {
        require_room_service(context, &self.room)?;
        context.require_open(self.room.domain())?;
        let ranked: Vec<_> = self.ranked().map(|(person, rank)| (person.clone(), rank)).collect();
        let named: Vec<String> = ranked.iter().map(|(person, _)| person.jid.to_string()).collect();
        let declared = ranked.into_iter().map(|(person, rank)| declare(context, caller, person, rank));
        let declared: Vec<Option<DeclaredPerson>> =
            stream::iter(declared).buffered(CONCURRENT_PROFILE_READS_MAX).try_collect().await?;
        let mut people = Vec::new();
        let mut erased = BTreeSet::new();
        for (jid, person) in named.iter().zip(declared) {
            match person {
                Some(person) => people.push(person),
                None => _ = erased.insert(jid.clone()),
            }
        }
        people.extend(self.remove.iter().map(|jid| DeclaredPerson {
            jid: jid.to_string(),
            affiliation: RoomAffiliation::None,
            nick: None,
            default_nick: None,
            has_no_account: false,
        }));
        let settings = changes(&self.settings, &self.values).into_iter();
        let declaration = RoomDeclaration {
            settings: settings.map(|setting| (setting.name, setting.value)).collect(),
            people,
            removes_others: self.remove_others,
            keeps_bans: true,
            if_user_created: self.policy(context.administration.level()),
            notice: self.notice,
        };
        let room = EntityKey::Room(self.room.0.clone());
        let response = context.send_iq(room, IqType::Set, &declaration.to_element()).await?;
        let declared = response.and_then(|response| RoomDeclared::from_element(response.root()));
        let declared =
            declared.ok_or_else(|| ControlError::unexpected("the room did not confirm its settings"))?;
        let mut warnings = room_warnings(&declaration, &declared);
        let mut members = settled_members(context, &self.room, named).await?;
        for member in &mut members {
            if erased.contains(&member.jid) {
                member.reason = Some(UnsubscribedReason::NoAccount);
                warnings.push(account_lookup::left_out_warning(&member.jid));
            }
        }
        Ok(DeclaredRoom {
            created: declared.is_created,
            members,
            user_created: declared.was_user_created,
            warnings,
        })
    }

    fn format_output(&self, room: &DeclaredRoom) -> Vec<String> {
        let mut lines = vec![if room.created { "the room is created" } else { "the room is set" }.to_owned()];
        let row = |member: &RoomMemberState| {
            let subscribed = if member.subscribed { "yes" } else { "no" };
            vec![
                member.jid.clone(),
                member.affiliation.clone(),
                member.nickname.clone(),
                subscribed.to_owned(),
            ]
        };
        if !room.members.is_empty() {
            let rows: Vec<_> = room.members.iter().map(row).collect();
            lines.extend(table(&["PERSON", "AFFILIATION", "NICKNAME", "SUBSCRIBED"], &rows));
        }
        let affiliated =
            room.members.iter().filter(|member| member.affiliation != RoomAffiliation::None.name());
        lines.extend(affiliated.filter_map(RoomMemberState::warning));
        lines.extend(room.warnings.iter().cloned());
        lines
    }
}

/// The first people of a declaration for the audit log, and the number of the others.
pub(crate) fn audited_people(mut people: impl Iterator<Item = String>) -> Vec<String> {
    let mut parts: Vec<String> = people.by_ref().take(AUDIT_ADDRESSES_MAX).collect();
    let further = people.count();
    parts.extend((further > 0).then(|| format!("and {further} more")));
    parts
}

/// The warnings that people whom the caller has not named may read the room.
fn room_warnings(declaration: &RoomDeclaration, declared: &RoomDeclared) -> Vec<String> {
    let mut warnings = Vec::new();
    if declared.was_user_created && declaration.if_user_created != UserCreatedPolicy::TakeOver {
        warnings.push(
            "a user has created this room, and has chosen its other people and settings; \
             `if_user_created` can refuse such a room, or take it over"
                .to_owned(),
        );
    }
    if declared.is_open && !declaration.settings.contains_key("membersonly") {
        warnings.push(
            "people who are no members can join and read this room; \
             set membersonly=1, or membersonly=0 if that is intended"
                .to_owned(),
        );
    }
    warnings
}

/// A person for the room, with the name in their profile. A limited caller must learn nothing about the accounts of
/// another domain.
///
/// `None` for a person who was erased everywhere. A backend that repeats its list of members would bring the address
/// back into the room and its events, and the next owner of the name would inherit the membership.
async fn declare(
    context: &AdminContext,
    caller: &Caller,
    person: RoomMemberInput,
    affiliation: RoomAffiliation,
) -> OperationResult<Option<DeclaredPerson>> {
    let jid: BareJid = person.jid.0;
    let is_local = context.hosts().get(jid.domain()).is_some();
    if is_local && !caller.has_rights(AdminRole::Read, Some(jid.domain())) {
        return Err(ControlError::forbidden(format!(
            "{jid} belongs to another domain than yours; use `room affiliate` for this person"
        )));
    }
    let profile = if is_local { context.profile_summary(&jid).await? } else { None };
    let has_no_account = is_local && profile.is_none();
    if has_no_account && account_lookup::may_be_erased(context, &jid).await? {
        return Ok(None);
    }
    let default_nick = match (&person.nickname, profile) {
        (None, Some(profile)) => profile.nickname.or(profile.full_name),
        _ => None,
    };
    Ok(Some(DeclaredPerson {
        jid: jid.to_string(),
        affiliation,
        nick: person.nickname,
        default_nick,
        has_no_account,
    }))
}
