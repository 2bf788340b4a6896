//! Sets and reads the flags of groups.

use stentor_engine::{EntityKey, FormatChange};
use stentor_entity_core::account_model::GroupMemberships;
use stentor_entity_core::groups::{GroupEdit, GroupFlags, GroupRecord, restriction_query};
use stentor_xmpp::BareJid;

use crate::{ControlError, ControlResult, JobContext};

impl JobContext {
    /// Changes a group like [`Self::change_group`], and sets these flags with the same write. A group of everybody
    /// then gets all accounts. If that is interrupted, the same flag completes it.
    pub async fn change_group_with_flags(
        &self,
        group: &BareJid,
        is_directory: bool,
        edit: GroupEdit,
        flags: GroupFlags,
    ) -> ControlResult<usize> {
        if flags == GroupFlags::default() {
            return self.change_group(group, is_directory, edit).await;
        }
        self.check_level_for_flags(group, flags).await?;
        if flags.has_everybody == Some(true) {
            // For a new group, the error is that it exists.
            if !matches!(edit, GroupEdit::Put { is_new: true, .. }) {
                self.check_not_restricted(group).await?;
            }
            // Too many accounts are refused before anything is changed.
            self.everybody(group).await?;
        }
        let size =
            self.change_group(group, is_directory, GroupEdit::WithFlags(flags, Box::new(edit))).await?;
        match flags.has_everybody {
            Some(true) => self.add_everybody(group).await,
            Some(false) => self.set_joined_by_new_accounts(group, false).await.map(|()| size),
            None => Ok(size),
        }
    }

    /// Refuses to fill a restricted group with everybody. Its members would reach the whole domain.
    async fn check_not_restricted(&self, group: &BareJid) -> ControlResult<()> {
        let head = self.stored_group(group).await?.head;
        if head.exists && head.is_restricted && !head.has_everybody {
            return Err(ControlError::refused(format!(
                "the group {group} is restricted, and its members would reach everybody; create another group of everybody"
            )));
        }
        Ok(())
    }

    /// Refuses to combine a group of everybody with a restricted one while it cannot leave restricted accounts out.
    async fn check_level_for_flags(&self, group: &BareJid, flags: GroupFlags) -> ControlResult<()> {
        let what = "a group of everybody beside a restricted group";
        let Err(error) = self.administration.level().require(FormatChange::AutomaticMemberships, what) else {
            return Ok(());
        };
        let is_counterpart = |head: &GroupRecord| {
            flags.has_everybody.is_some() && head.is_restricted
                || flags.is_restricted == Some(true) && head.has_everybody
        };
        let is_other =
            |id: &str, head: &GroupRecord| head.exists && group.local() != Some(id) && is_counterpart(head);
        if self.group_heads(group.domain(), None, 1, is_other).await?.is_empty() {
            return Ok(());
        }
        Err(ControlError::not_configured(error))
    }

    /// True if the account reaches only the people and rooms of its groups.
    pub async fn is_restricted(&self, account: &BareJid) -> ControlResult<bool> {
        Ok(self.group_memberships(account).await?.is_restricted())
    }

    /// The groups and the restriction that are in force for an account. It loads no account.
    pub async fn group_memberships(&self, account: &BareJid) -> ControlResult<GroupMemberships> {
        Ok(GroupMemberships::from_rows(
            &self.read(EntityKey::User(account.clone()), restriction_query()).await?,
        ))
    }
}
