//! Access checks for closed domains, and the isolation between tenants.
//!
//! People of different tenants can write to each other, as with people of another server. They cannot read each other's
//! directories, and count as outsiders wherever an account of this server has more rights than others. Nothing passes
//! between a *sealed* host and another tenant.

use super::{DomainState, ServedDomain};
use crate::Hosts;
use stentor_engine::{Effects, InjectedBugs};
use stentor_xmpp::{IqType, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind};

/// The error for a stanza to a closed domain.
pub fn closed_error() -> StanzaError {
    StanzaError::new(StanzaCondition::RecipientUnavailable).with_text("This domain is closed.")
}

impl Hosts {
    /// True if the host of this domain is closed, or is not served any more.
    pub fn is_closed(&self, domain: &str) -> bool {
        self.domains.find(domain).is_none_or(|served| served.host.state.is_closed())
    }

    /// True if the data of this domain is being erased.
    pub fn is_being_removed(&self, domain: &str) -> bool {
        self.domains.reserved_by(domain).is_some_and(|host| matches!(host.state, DomainState::Removing(_)))
    }

    /// True if both domains are served, for different tenants. Components belong to no tenant.
    pub fn are_different_tenants(&self, one: &str, other: &str) -> bool {
        let hosts = self.domains.find(one).zip(self.domains.find(other));
        hosts.is_some_and(|(one, other)| !one.host.is_same_tenant(other.host))
    }

    /// True if the domains belong to different tenants, and the host of either is sealed.
    pub fn are_sealed_apart(&self, one: &str, other: &str) -> bool {
        if one == other {
            return false;
        }
        let Some((one, other)) = self.owning_host(one).zip(self.owning_host(other)) else { return false };
        (one.profile.is_sealed || other.profile.is_sealed) && !one.host.is_same_tenant(other.host)
    }

    /// The host that has this domain for its accounts, rooms, nodes, uploads or proxy.
    pub fn owning_host(&self, domain: &str) -> Option<ServedDomain<'_>> {
        if self.is_proxy(domain) {
            return self.domains.host(domain.split_once('.')?.1);
        }
        self.domains.find(domain).or_else(|| self.domains.host_by_upload_domain(domain))
    }

    /// True if both domains are served, for the same host.
    pub fn share_host(&self, one: &str, other: &str) -> bool {
        let hosts = self.domains.find(one).zip(self.domains.find(other));
        hosts.is_some_and(|(one, other)| one.host.domain == other.host.domain)
    }

    /// Checks that the sender of a request may read the directory of a service.
    pub fn check_directory_access(&self, service: &str, request: &Stanza) -> Result<(), StanzaCondition> {
        let is_other_tenant =
            request.from().is_some_and(|from| self.are_different_tenants(from.domain(), service));
        if is_other_tenant && !self.injected_bugs.is_enabled(InjectedBugs::LIST_ACROSS_TENANTS) {
            Err(StanzaCondition::Forbidden)
        } else {
            Ok(())
        }
    }

    /// For a room, a node or a service at `domain`: if its host is closed, rejects a request, or an attempt to enter,
    /// with an error. Returns true if it did.
    pub fn reject_if_closed(&self, domain: &str, stanza: &Stanza, effects: &mut Effects) -> bool {
        let is_request = match stanza.kind() {
            StanzaKind::Iq => matches!(stanza.iq_type(), IqType::Get | IqType::Set),
            StanzaKind::Presence => stanza.presence_type() == PresenceType::Available,
            StanzaKind::Message => false,
        };
        let is_refused = is_request && self.is_closed(domain);
        if is_refused && let Some(reply) = stanza.error_reply(closed_error()) {
            self.send(reply, effects);
        }
        is_refused
    }
}
