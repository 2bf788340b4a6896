//! The names of removed accounts. Other servers, and contacts there, still give such a name the rights of its last
//! owner. So nobody can register it for `removed_name_days`. Only an operator gives it out, by `stentor user create` or by
//! an invitation with that name. The host's own entity stores the names, beside its invitations.

use crate::user::User;
use crate::user::feature::IqTarget;
use crate::user::iq::RequestOrigin;
use crate::user::received::{FilterStep, ReceivedStanza};
use stentor_engine::{Effects, EntityKey, Now};
use stentor_entity_core::account_model::{NOT_ERASED, REMOVED};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::invitations::{
    AccountRemovalNotice, GenerationEndNotice, RevokeInvitations,
};
use stentor_xmpp::is_guest;

impl User {
    /// Notifies the host that this account was removed. A guest's name is never used again anyway.
    pub(super) fn report_removal(&mut self, now: Now, effects: &mut Effects) {
        if is_guest(&self.jid) {
            return;
        }
        let host = self.jid.to_domain();
        let report = AccountRemovalNotice {}.to_message(&self.jid, &host);
        self.delivery.post(now, EntityKey::User(host), report, effects);
    }

    /// Handles a removal notice at the host: reserves the name, and revokes the invitations from the account and for its
    /// name. A notice of the end of a generation only revokes the invitations from the account.
    pub(crate) fn handle_account_removal(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { now, stanza, .. } = received;
        let is_report = self.jid.local().is_none()
            && (AccountRemovalNotice::is_in(stanza) || GenerationEndNotice::is_in(stanza));
        let account = stanza.from().filter(|from| is_report && from.domain() == self.jid.domain());
        let Some((name, account)) = account.and_then(|account| Some((account.local()?, account))) else {
            return FilterStep::Continue;
        };
        let is_removed = AccountRemovalNotice::is_in(stanza);
        if is_removed {
            effects.put(REMOVED, name, serde_json::json!({ "v": 1, "at": now.unix }).to_string());
            effects.put(NOT_ERASED, name, "{}");
        }
        let name = is_removed.then(|| name.to_owned());
        let request = RevokeInvitations { contact: account.to_string(), name }.to_command(&self.jid);
        self.dispatch_iq(now, RequestOrigin::Server, IqTarget::Operator, &request, effects);
        FilterStep::CONSUMED
    }
}
