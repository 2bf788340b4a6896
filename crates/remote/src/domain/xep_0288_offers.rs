//! XEP-0288 Bidirectional Server-to-Server Connections, version 1.0.1: streams that the other server opened, to any
//! member, and on which we may send. These streams are used if we have no connection of our own. Messages on them are
//! acknowledged by pings.

use super::RemoteDomain;
use super::link::RemoteLinkState;
use super::peer_connection::PeerConnection;
use stentor_engine::{ClusterMemberId, Effects, Now, SessionKey, ToSession};
use stentor_xmpp::StanzaCondition;

impl RemoteDomain {
    /// The other server accepts stanzas from this served domain on a stream that it opened. A newer stream replaces
    /// an older one.
    pub(super) fn on_bidi_offer(&mut self, from: &str, session: SessionKey, effects: &mut Effects) {
        if !self.hosts.serves(from) && !self.hosts.components.contains_key(from) {
            let error = StanzaCondition::ItemNotFound.into();
            effects.send_to_session(session, ToSession::BindRejected(error));
            return;
        }
        self.offers.insert(from.into(), session);
        if let Some(link) = self.links.get_mut(from) {
            link.resume();
        }
    }

    /// These streams have ended. Messages that the other server has not acknowledged are sent on another stream.
    pub(super) fn on_bidi_closed(&mut self, is_closed: impl Fn(SessionKey) -> bool, effects: &mut Effects) {
        self.offers.retain(|_, session| !is_closed(*session));
        self.remove_conflicting(&is_closed);
        if self.unbind(is_closed, effects) && !self.is_component() {
            self.notify_room_users(effects);
        }
    }

    /// The other server was lost without closing its stream. So it may have restarted, and users ask for presence.
    pub(super) fn on_bidi_lost(&mut self, now: Now, session: SessionKey) {
        let until = now.unix.saturating_add(self.message_ttl());
        let offered = self.offers.iter().filter(|(_, offer)| **offer == session).map(|(from, _)| from);
        for from in offered {
            if let Some(link) = self.links.get_mut(from) {
                link.watchers.on_lost(until);
            }
        }
    }

    /// A member was lost, and with it the streams that it had offered.
    pub(super) fn on_member_lost(&mut self, member: ClusterMemberId, effects: &mut Effects) {
        self.on_bidi_closed(|session| session.member == member, effects);
    }

    /// Sends for a served domain on an offered stream, if there is one. If the last offered stream ended with
    /// messages in flight, no other one is used: only on connections of our own does the other server say why it
    /// refuses something.
    pub(super) fn use_offer(&mut self, now: Now, from: &str) -> bool {
        let (Some(session), Some(link)) = (self.offers.get(from), self.links.get_mut(from)) else {
            return false;
        };
        if link.was_interrupted {
            return false;
        }
        self.last_connection.0 += 1;
        link.on_connected(PeerConnection::new(now, self.last_connection, Some(*session)));
        true
    }

    /// Makes the members offer the streams again, to the next entity of the domain.
    pub(super) fn hand_over_offers(&self, effects: &mut Effects) {
        for session in self.offers.values() {
            effects.send_to_session(*session, ToSession::Reattach);
        }
    }

    /// True if messages are sent on a stream that the other server opened.
    pub(super) fn is_bidi(&self, state: &RemoteLinkState) -> bool {
        matches!(state, RemoteLinkState::Open(PeerConnection { session: Some(_), .. }))
            && !self.is_component()
    }
}
