//! XEP-0430 Inbox, version 0.2.0: a message for each chat, the newest first, and then the totals.

use super::Chats;
use super::page::{self, Wanted, forwarded};
use crate::Profile;
use crate::stanza::xep_0004_forms::boolean;
use crate::user::{Answer, Feature, Reply, Request, only_get};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, ns};

pub(super) const NS: &str = "urn:xmpp:inbox:1";

/// The specification. Apps that were written for MongooseIM look for its feature at the server.
pub(super) const FEATURE: Feature = Feature {
    server_features: &[NS, super::mongooseim::NS],
    account_features: &[NS],
    is_on: Profile::has_archive,
    ..Feature::named("XEP-0430", "Inbox", "0.2.0")
};

pub(super) fn answer(chats: &mut Chats<'_>, request: &Request<'_>) -> Answer {
    only_get(request)?;
    let flag = |name, default| request.payload.attribute(name).map_or(Some(default), boolean);
    let flags = flag("unread-only", false).zip(flag("messages", true));
    let (is_only_unread, has_messages) =
        flags.filter(|_| request.payload.name() == "inbox").ok_or(Condition::BadRequest)?;
    let wanted =
        Wanted::by_client(chats, &request.payload, true, move |chat| !is_only_unread || chat.unread() > 0)?;
    page::read(
        wanted,
        Box::new(move |chats, request, found| {
            for found @ (chat, last) in &found.chats {
                let id = chats.archive_id(found);
                let entry = ElementBuilder::new("entry", NS).attr("unread", chat.unread().to_string());
                let entry = entry.attr("jid", chat.address()).attr("id", &id).build();
                let result = ElementBuilder::new("result", ns::ARCHIVE);
                let result = result.attr("queryid", request.stanza.id().unwrap_or_default()).attr("id", &id);
                chats.hand(
                    request,
                    [entry].into_iter().chain(has_messages.then(|| forwarded(result, last).build())),
                );
            }
            let (set, totals) = (found.set(chats), chats.summary()?);
            let fin = ElementBuilder::new("fin", NS)
                .attr("total", totals.chats.to_string())
                .attr("unread", totals.unread_chats.to_string())
                .attr("all-unread", totals.unread_messages.to_string());
            Ok(Reply::With(fin.child(set.root()).build()))
        }),
    )
}
