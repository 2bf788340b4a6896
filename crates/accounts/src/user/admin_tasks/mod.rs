//! The part of accounts and hosts in the [admin tasks](stentor_entity_core::admin_tasks) of operators.

mod announcements;
mod purge;

pub(super) use announcements::welcome;

use super::iq::{HandlerResponse, HandlerResult, IqContinuation, IqRequest, exclusive};
use super::{AccountFact, User, account};
use serde::Serialize;
use stentor_engine::{Effects, LogId, QueryResult, StoreQuery};
use stentor_entity_core::account_model::relayed_authors::RelayedAuthor;
use stentor_entity_core::admin_tasks::erasure::ErasureResult;
use stentor_entity_core::admin_tasks::{self, AdminCommand};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_xmpp::{BareJid, StanzaCondition, StanzaError};

/// Handles an admin command. Commands run one at a time, since most read records before they change them.
pub(crate) fn handle_request(
    user: &mut User,
    request: &IqRequest<'_>,
    effects: &mut Effects,
) -> HandlerResult {
    if matches!(AdminCommand::from_stanza(request.stanza), Some(AdminCommand::Erase(_))) {
        // The list of chats catches up first, so it has dropped the person's deleted chats before the response.
        user.emit(request.now, AccountFact::Deleting, effects);
    }
    exclusive(execute)
}

fn execute(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    let is_host = user.jid.local().is_none();
    match (AdminCommand::from_stanza(request.stanza).ok_or(StanzaCondition::FeatureNotImplemented)?, is_host)
    {
        (AdminCommand::Announce(announcement), false) => announcements::receive(user, announcement),
        (AdminCommand::Purge(admin_command), false) => purge::remove(admin_command),
        (AdminCommand::Withhold { since, is_dry }, false) => {
            json_response(&user.drop_outgoing(request.now, since, is_dry, effects))
        }
        (AdminCommand::Erase(erasure), false) => {
            let person = parse_address(&erasure.person)?;
            user.erase_contact(request.now, &person, effects);
            user.delivery.forget_sender(&person, LogId::END, effects);
            let queries =
                vec![StoreQuery::LogOpen { limit: ROWS_MAX }, RelayedAuthor::query(&person, ROWS_MAX)];
            let next: IqContinuation = Box::new(move |user, request, query_result, effects| {
                if let [QueryResult::Log(waiting), relayed] = &query_result[..] {
                    user.withdraw_published_by(request.now, person.as_str(), waiting, effects);
                    for record in RelayedAuthor::read(relayed) {
                        record.delete(effects);
                    }
                }
                json_response(&ErasureResult::default())
            });
            Ok(HandlerResponse::Query(queries, next))
        }
        (AdminCommand::Mute { mute, .. }, false) => {
            user.set_mute(request.now, mute, effects);
            json_response(&true)
        }
        (AdminCommand::Invitations { .. }, false) => json_response(&user.list_preauth_tokens(request.now)),
        (AdminCommand::Revoke(ids), false) => {
            json_response(&user.revoke_preauth_tokens(request.now, &ids, effects))
        }
        (AdminCommand::Invitations { contact, after, limit }, true) => {
            account::list_invitations(request.now.unix, contact, after, limit)
        }
        (AdminCommand::Revoke(ids), true) => account::revoke_invitations(ids),
        (AdminCommand::Regroup(groups), true) => account::regroup_invitations(groups),
        _ => Err(StanzaCondition::NotAllowed.into()),
    }
}

/// A response with this value as JSON.
pub(super) fn json_response(value: &impl Serialize) -> HandlerResult {
    Ok(HandlerResponse::Payload(admin_tasks::response_payload(value)))
}

/// Parses an address in an admin command.
fn parse_address(text: &str) -> Result<BareJid, StanzaError> {
    BareJid::parse(text).map_err(|_| StanzaCondition::JidMalformed.into())
}
