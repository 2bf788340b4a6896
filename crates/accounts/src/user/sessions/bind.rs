//! Resource binding (RFC 6120 7), also when a resource is in use, or the account has too many.

use super::resource::Resource;
use crate::user::{AccountFact, User};
use core::net::IpAddr;
use stentor_engine::{Effects, Now, SessionKey, ToSession};
use stentor_entity_core::account_model::status::InactiveAccountError;
use stentor_entity_core::transfer::Importer;
use stentor_xmpp::{StanzaCondition, StanzaError, StreamCondition};

impl User {
    /// Binds a resource (RFC 6120 7). If it is in use, the newer session gets it (7.7.2.2, first choice). Usually
    /// that is the same client, which has reconnected before the server noticed the loss of the old connection.
    pub(crate) fn bind(
        &mut self,
        now: Now,
        session: SessionKey,
        name: &str,
        peer: Option<IpAddr>,
        effects: &mut Effects,
    ) {
        let refuse = |condition: StanzaCondition, effects: &mut Effects| {
            effects.send_to_session(session, ToSession::BindRejected(condition.into()));
        };
        if self.account.is_none() && !self.admit_guest(now, effects) {
            return refuse(StanzaCondition::NotAllowed, effects);
        }
        // The account was disabled, or its domain closed, after the client had authenticated.
        if self.status().check_active() == Err(InactiveAccountError::Disabled) {
            return refuse(StanzaCondition::NotAllowed, effects);
        }
        let Ok(jid) = self.jid.with_resource(name) else {
            return refuse(StanzaCondition::BadRequest, effects);
        };
        if let Some(index) = self.resources.iter().position(|r| r.jid == jid) {
            if self.resources.get(index).is_some_and(|r| r.session.is_some())
                && !self.check_session(session, effects)
            {
                return;
            }
            let by = self.next_attachment();
            self.record_superseded(now, index, by, effects);
            self.end_resource(now, index, Some(StreamCondition::Conflict.into()), effects);
        }
        if !self.reserve_resource(now, effects) {
            let error =
                StanzaError::new(StanzaCondition::ResourceConstraint).with_text(self.resource_limit_text());
            return effects.send_to_session(session, ToSession::BindRejected(error));
        }
        self.ended.retain(|ended| *ended != jid);
        let attachment = self.next_attachment();
        let mut resource = Resource::new(jid.clone(), Some(session), attachment, now.unix);
        resource.peer = peer;
        resource.log_position = self.delivery.tail();
        resource.begin_silent(effects);
        // Most users have one or two resources. By default, the list would reserve room for four, of 200 bytes each.
        self.resources.reserve_exact(1);
        self.resources.push(resource);
        self.record_use(effects);
        self.end_backend_use(effects);
        self.emit(now, AccountFact::ClientAwake(jid.resource()), effects);
        effects.send_to_session(session, ToSession::Bound { attachment, jid });
    }

    /// True if the session that asks for a used resource still exists. A delayed request may arrive after its client
    /// has given up. It must not take the resource from the client's current connection. So the session is asked to
    /// send the request again, which only an existing session does.
    fn check_session(&mut self, session: SessionKey, effects: &mut Effects) -> bool {
        let position = self.unknown_sessions.iter().position(|unknown| *unknown == session);
        match position {
            Some(at) => {
                self.unknown_sessions.swap_remove(at);
            }
            None => self.request_reattach(session, effects),
        }
        position.is_some()
    }

    /// The error text for a client that is refused because the account has too many resources.
    pub(super) fn resource_limit_text(&self) -> String {
        format!(
            "an account can have at most {} connected clients; disconnect another client first",
            self.hosts.limits.resources_max
        )
    }

    /// Makes room for one more resource, and returns whether there is room. If there are too many, the one whose
    /// connection was lost first ends. If as many as allowed are connected, the request is refused (RFC 6120
    /// 7.6.2.1).
    pub(crate) fn reserve_resource(&mut self, now: Now, effects: &mut Effects) -> bool {
        if self.resources.len() < self.hosts.limits.resources_max {
            return true;
        }
        let away = self.resources.iter().enumerate().filter(|(_, resource)| resource.session.is_none());
        let Some((index, _)) = away.min_by_key(|(_, resource)| resource.disconnected_at) else {
            return false;
        };
        self.end_resource(now, index, None, effects);
        true
    }
}
