//! Asks the server about the people to whom the sources give rights without having their accounts. This comes before any
//! owner is imported, so that no name has a right that it does not know of.

use std::collections::BTreeSet;

use serde_json::json;
use stentor_admin::cli::CliSession;
use stentor_admin::limits::CONTROL_PAGE_ENTRIES_MAX;
use stentor_admin::operations::data::transfer_absent::RecordAbsentPeople;
use stentor_import::{ImportSpool, MigrationReport};
use stentor_transfer::{AbsentPerson, AbsentPersonStatus, TransferOwner};
use stentor_xmpp::BareJid;

use super::domains::SourceDomains;
use super::server::{TransferAbortError, call_json};

const DORMANT: &str = "former users: the name has no account, so its rights are dormant. They return if a later run or a \
                       login provider brings the account, and end if somebody else gets the name";
const TAKEN: &str = "rights of former users: somebody else has the name here";

/// The people of the sources who have no account here.
#[derive(Default)]
pub(super) struct MissingPeople {
    /// Their addresses, as the sources spell them.
    pub addresses: BTreeSet<String>,
    /// The missing people whose accounts this server has erased.
    pub erased: Vec<BareJid>,
}

/// Has the server record the dormant rights, and removes from the spool those whose name is taken.
pub(super) fn record(
    cli_session: &CliSession,
    spool: &ImportSpool,
    domains: &SourceDomains,
    is_dry_run: bool,
    report: &mut MigrationReport,
) -> Result<MissingPeople, TransferAbortError> {
    let mut missing = MissingPeople::default();
    let mut send = |people: Vec<AbsentPerson>| -> Result<(), TransferAbortError> {
        let operation = RecordAbsentPeople { json: json!(people).to_string(), dry_run: is_dry_run };
        let statuses: Vec<AbsentPersonStatus> = call_json(cli_session, &operation)?;
        for (AbsentPerson { jid, .. }, status) in people.into_iter().zip(statuses) {
            // In a dry run, the server may not have the sources' domain yet.
            let is_of_sources = BareJid::parse(&jid).is_ok_and(|name| name.local().is_some())
                && domains.for_owner(&TransferOwner::Account(jid.clone())).is_some();
            match status {
                AbsentPersonStatus::Present => continue,
                AbsentPersonStatus::Foreign if !is_of_sources => continue,
                AbsentPersonStatus::Foreign | AbsentPersonStatus::Dormant => {
                    report.record_changed(&jid, DORMANT)
                }
                AbsentPersonStatus::Erased => missing.erased.extend(BareJid::parse(&jid).ok()),
                AbsentPersonStatus::Taken => {
                    spool.remove_rights_of(&jid)?;
                    report.record_omitted(&jid, TAKEN);
                }
            }
            missing.addresses.insert(jid);
        }
        Ok(())
    };
    let mut page = Vec::new();
    let mut rights = 0;
    spool.for_each_absent_person(|mut person| -> Result<(), TransferAbortError> {
        person.grantors.retain(|owner| domains.for_owner(owner).is_some());
        person
            .subscriptions
            .retain(|room, _| domains.for_owner(&TransferOwner::Room(room.clone())).is_some());
        let count = person.grantors.len() + person.subscriptions.len();
        if count > 0 {
            page.push(person);
            rights += count;
        }
        if rights >= CONTROL_PAGE_ENTRIES_MAX {
            rights = 0;
            send(std::mem::take(&mut page))?;
        }
        Ok(())
    })?;
    if !page.is_empty() {
        send(page)?;
    }
    Ok(missing)
}
