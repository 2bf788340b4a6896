//! XEP-0386 Bind 2, version 1.1.0, section 3.2: starts the session of a client that asked for one in its
//! authentication. If the client wants carbon copies, it gets them from the start. The answer says where the
//! account's archive begins and ends.
//!
//! Waiting messages are not deleted. Clients that do not read the archive get them on the stream. Other clients
//! recognise them by their archive ids.

use crate::archive::{Question, Step};
use crate::protocol::accounts::{Begin, Begun};
use crate::user::User;
use crate::user::iq::{Answer, Reply, Request, with};
use stentor_engine::{Effects, Rows};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, IqType, ns};

/// Starts the session of a resource. Carbon copies are turned on first, so they include messages that are sent while
/// the archive is read.
pub(crate) fn begin_session(user: &mut User, begin: &Begin, effects: &mut Effects) -> Answer {
    let resource = user.resources.iter_mut().find(|resource| resource.name() == begin.resource);
    let resource = resource.ok_or(Condition::ItemNotFound)?;
    if begin.wants_carbons {
        resource.want_copies(true, effects);
    }
    if !user.has_archive() {
        return with(&Begun { metadata: None });
    }
    let metadata = ElementBuilder::new("metadata", ns::ARCHIVE).build();
    go_on(Question::ask(IqType::Get, &metadata, user)?)
}

fn go_on(step: Step) -> Answer {
    Ok(match step {
        Step::Ask(question, queries) => {
            let next = |user: &mut User, _: &Request<'_>, rows: Vec<Rows>, _: &mut Effects| {
                go_on(question.goes_on(user, rows)?)
            };
            Reply::Ask(queries, Box::new(next))
        }
        Step::Answer(_, metadata) => return with(&Begun { metadata: Some(metadata) }),
    })
}
