//! A deletion by the account's own client that can be undone ([`super::trash`]).
//!
//! The server's list of deleted accounts must have its entry first. So the account passes the request to the server, which
//! deletes it as the account page does, or responds with an error.

use crate::user::User;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use stentor_engine::Effects;
use stentor_xmpp::StanzaCondition;

/// The time after which a client may ask again. Each request is a task of the server.
const RETRY_MILLISECONDS: u64 = 10_000;

impl User {
    /// Asks the server to delete the account.
    pub(super) fn request_deletion(
        &mut self,
        request: &IqRequest<'_>,
        effects: &mut Effects,
    ) -> HandlerResult {
        let now = request.now.unix;
        if self
            .pending_iqs
            .deletion
            .as_ref()
            .is_some_and(|(_, since)| now.abs_diff(*since) < RETRY_MILLISECONDS)
        {
            return Err(StanzaCondition::ResourceConstraint.into());
        }
        self.pending_iqs.deletion = Some((request.stanza.clone(), now));
        effects.call(request.stanza.clone());
        Ok(HandlerResponse::Deferred)
    }

    /// Responds to the client that has asked for the deletion, if there is one.
    // XEP-0077 3.2: the result comes before the end of the stream.
    pub(super) fn confirm_deletion(&mut self, effects: &mut Effects) {
        let Some((request, _)) = self.pending_iqs.deletion.take() else { return };
        let sender = request.from().map(|from| from.as_str());
        if let Some(index) = self.resources.iter().position(|resource| Some(resource.jid.as_str()) == sender)
        {
            self.reply(index, &request.result_reply(None), effects);
        }
    }
}
