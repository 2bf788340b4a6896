//! The owners of imported and exported data, for the steps of both commands.

use serde::de::DeserializeOwned;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::transfer::owner_key;
use stentor_entity_core::{DomainRole, erasure};
use stentor_transfer::TransferOwner;
use stentor_xmpp::BareJid;

use crate::target::AuditedDomain;
use crate::{AdminContext, ControlError, OperationResult, OperationTarget};

pub(super) fn read<T: DeserializeOwned>(json: &str) -> OperationResult<T> {
    // The error would quote the data.
    serde_json::from_str(json).map_err(|_| ControlError::bad_request("the JSON has an unexpected structure"))
}

/// Returns the entity key of an owner. Fails unless its domain is served in the matching role (accounts, rooms, nodes).
pub(super) fn entity(context: &AdminContext, owner: &TransferOwner) -> OperationResult<EntityKey> {
    let key = owner_key(owner).ok_or_else(|| ControlError::bad_request("the address is invalid"))?;
    let role = match key {
        EntityKey::Room(_) => DomainRole::Rooms,
        EntityKey::Node(_) => DomainRole::Nodes,
        _ => DomainRole::Accounts,
    };
    match context.hosts().domains.with_role(key.jid().domain(), role) {
        Some(_) => Ok(key),
        None => Err(ControlError::not_found(format!("{} is not served here", key.jid().domain()))
            .with_hint("`stentor domain list` shows the domains")),
    }
}

/// The target of the first step for an account or a domain. It needs rights over the whole server, but the domain's audit
/// log gets the entry.
pub(super) fn audited_target(address: &str) -> OperationTarget {
    let domain = address.rsplit_once('@').map_or(address, |(_, domain)| domain);
    OperationTarget::server()
        .with_audited_domain(AuditedDomain::HostOf(domain.to_owned()))
        .detail(address.to_owned())
}

pub(super) fn group_jid(owner: &TransferOwner) -> Option<BareJid> {
    let TransferOwner::Group(group) = owner else { return None };
    BareJid::parse(group).ok()
}

/// A page of the addresses of rooms, or the names of nodes, in the directory of a service.
pub(super) async fn directory(
    context: &AdminContext,
    service: &BareJid,
    after: Option<String>,
    limit: usize,
) -> OperationResult<Vec<String>> {
    let query = StoreQuery::Records {
        collection: erasure::DIRECTORY,
        after: after.map(Into::into),
        limit: limit as u32,
    };
    match context.administration.read(EntityKey::Service(service.clone()), vec![query]).await.pop() {
        Some(QueryResult::Records(records)) => {
            Ok(records.into_iter().map(|record| record.key.into()).collect())
        }
        _ => Err(ControlError::failed()),
    }
}
