//! XEP-0386 Bind 2, version 1.1.0, section 3.2: starts the session of a client that asked for one in its
//! authentication. If the client wants carbon copies, it gets them from the start. The response says where the
//! account's archive begins and ends.
//!
//! Offline messages are not deleted. Clients that do not read the archive get them on the stream. Other clients
//! recognise them by their archive ids.

use crate::user::User;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, respond_with};
use stentor_engine::{Effects, QueryResult};
use stentor_entity_core::archive::{ArchiveQuery, ArchiveStep};
use stentor_entity_core::protocol::accounts::{BeginSession, BeginSessionResponse};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, StanzaCondition, ns};

/// Starts the session of a resource. Carbon copies are turned on first, so they include messages that are sent while
/// the archive is read.
pub(crate) fn begin_session(user: &mut User, begin: &BeginSession, effects: &mut Effects) -> HandlerResult {
    let resource = user.resources.iter_mut().find(|resource| resource.name() == begin.resource);
    let resource = resource.ok_or(StanzaCondition::ItemNotFound)?;
    if begin.wants_carbons {
        resource.set_carbons(true, effects);
    }
    if !user.has_archive() {
        return respond_with(&BeginSessionResponse { metadata: None });
    }
    let metadata = ElementBuilder::new("metadata", ns::ARCHIVE).build();
    run_step(ArchiveQuery::start(IqType::Get, &metadata, user)?)
}

fn run_step(step: ArchiveStep) -> HandlerResult {
    Ok(match step {
        ArchiveStep::Query(query, queries) => {
            let next =
                |user: &mut User, _: &IqRequest<'_>, query_result: Vec<QueryResult>, _: &mut Effects| {
                    run_step(query.resume(user, query_result)?)
                };
            HandlerResponse::Query(queries, Box::new(next))
        }
        ArchiveStep::Respond(_, metadata) => {
            return respond_with(&BeginSessionResponse { metadata: Some(metadata) });
        }
    })
}
