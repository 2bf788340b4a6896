//! XEP-0175 Best Practices for Use of SASL ANONYMOUS, version 1.2: guests, if a host accepts them. A guest has an
//! account for as long as a client is connected or may return. Then all its data is deleted. A guest cannot reach
//! other servers, store files, or create rooms and nodes other than its personal ones.

use crate::user::User;
use crate::user::feature::{ProtocolFeature, StanzaDirection};
use stentor_engine::{CommandReply, Effects, Now};
use stentor_entity_core::account_model::{GUEST_CREDENTIALS, SUSPENDED};
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaError, is_guest, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    guard: Some(guard),
    ..ProtocolFeature::named("XEP-0175", "Best Practices for Use of SASL ANONYMOUS", "1.2")
};

/// The name of a record that marks a guest. After a crash, it shows which guests have to be removed.
const GUEST_RECORD: &str = "guest";

/// 2: guests can only reach addresses of their own tenant, and use no more resources than a conversation needs.
fn guard(user: &User, direction: StanzaDirection, stanza: &Stanza) -> Option<StanzaError> {
    if !is_guest(&user.jid) {
        return None;
    }
    let other = if direction == StanzaDirection::Sent { stanza.to() } else { stanza.from() };
    let is_remote = other.is_some_and(|other| {
        user.hosts.is_remote(other) || user.hosts.are_different_tenants(other.domain(), user.jid.domain())
    });
    let is_registration = direction == StanzaDirection::Sent
        && stanza.iq_type() == IqType::Set
        && stanza.children().any(|child| child.namespace == ns::REGISTER);
    let is_upload = stanza.children().any(|child| child.namespace == ns::UPLOAD);
    (is_remote || is_registration || is_upload).then(|| StanzaCondition::Forbidden.into())
}

impl User {
    /// Creates the account of a guest whose session wants a resource, if the host accepts guests.
    pub(crate) fn admit_guest(&mut self, now: Now, effects: &mut Effects) -> bool {
        if !is_guest(&self.jid) || self.is_closed || !self.host.as_ref().is_some_and(|host| host.has_guests) {
            return false;
        }
        effects.put(SUSPENDED, GUEST_RECORD, "{}");
        self.create(now, GUEST_CREDENTIALS.into(), super::NameHolder::New, effects) == CommandReply::Done
    }

    /// Removes a guest that has no clients left, after its sent messages have arrived.
    pub(crate) fn remove_guest_if_done(&mut self, now: Now, effects: &mut Effects) {
        let is_abandoned = self.resources.is_empty() && self.reattach.is_none() && self.delivery.is_idle();
        if is_abandoned
            && self.account.is_some()
            && is_guest(&self.jid)
            && self.waiting_requests().next().is_none()
        {
            self.remove_for(now, None, effects);
        }
    }
}
