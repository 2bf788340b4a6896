//! The first step of `stentor import`: the names to which the sources give rights without having their accounts.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stentor_engine::FormatChange;
use stentor_entity_core::account_model::DormantRights;
use stentor_entity_core::protocol::accounts::RecordFormerUser;
use stentor_entity_core::transfer::owner_key;
use stentor_transfer::{AbsentPerson, AbsentPersonStatus};
use stentor_xmpp::BareJid;

use super::transfer_owners::read;
use crate::limits::CONCURRENT_ACCOUNT_CHANGES_MAX;
use crate::operations::shared::account_lookup::may_be_erased_here;
use crate::operations::shared::imported_people::AccountOrigin;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// Make the rights of people dormant whom an import names without bringing their accounts
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordAbsentPeople {
    /// The people, as JSON
    pub json: String,
    /// Change nothing, and only return the state of each name
    #[arg(long)]
    #[serde(default)]
    pub dry_run: bool,
}

impl Operation for RecordAbsentPeople {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.absent", AdminRole::Administer, OperationEffect::Changes)
            .large_input()
            .local_only()
            .part_of("import");
    type Output = Value;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().continued(true)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Value> {
        let people: Vec<AbsentPerson> = read(&self.json)?;
        // At an older level, the conversion that ends the upgrade finds them.
        let is_stored = !self.dry_run && context.administration.level().allows(FormatChange::FormerUsers);
        let mut statuses = Vec::new();
        for batch in people.chunks(CONCURRENT_ACCOUNT_CHANGES_MAX) {
            statuses
                .extend(try_join_all(batch.iter().map(|person| record(context, person, is_stored))).await?);
        }
        Ok(json!(statuses))
    }

    fn format_output(&self, statuses: &Value) -> Vec<String> {
        vec![statuses.to_string()]
    }
}

async fn record(
    context: &AdminContext,
    person: &AbsentPerson,
    is_stored: bool,
) -> OperationResult<AbsentPersonStatus> {
    let Some(name) = BareJid::parse(&person.jid).ok().filter(|name| context.is_account_name(name)) else {
        return Ok(AbsentPersonStatus::Foreign);
    };
    let status = match AccountOrigin::read(context, &name).await? {
        None if may_be_erased_here(context, &name).await? => AbsentPersonStatus::Erased,
        None => AbsentPersonStatus::Dormant,
        Some(AccountOrigin::Successor) => AbsentPersonStatus::Taken,
        Some(AccountOrigin::Created) if person.is_deleted => AbsentPersonStatus::Taken,
        Some(_) => return Ok(AbsentPersonStatus::Present),
    };
    if is_stored {
        let grantors = person.grantors.iter().filter_map(owner_key).map(|key| key.jid().to_string());
        let subscriptions = person.subscriptions.clone();
        let rights =
            DormantRights { grantors: grantors.collect(), subscriptions, ..DormantRights::default() };
        let is_taken = status == AbsentPersonStatus::Taken;
        context.send_request(&name, RecordFormerUser { rights, is_taken }).await?;
    }
    Ok(status)
}
