//! RFC 6121 section 4: presence. Broadcast, probes, directed presence, priorities.

use super::presence_resync::{AVAILABILITY_PROBE_ID, RESYNC_PROBE_ID};
use super::sharing::{INTRODUCTION_PROBE_ID, RETURN_PROBE_ID};
use crate::user::messages::StrandedScope;
use crate::user::sessions::{AvailablePresence, StanzaSource};
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, Resource, User};
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_engine::{Effects, Now};
use stentor_entity_core::RouteTarget;
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_xmpp::{BareJid, Jid, PresenceType, Stanza, StanzaCondition, StanzaError};

/// The maximum number of recipients of one resource's directed presence. All must be notified when it ends.
pub(crate) const DIRECTED_MAX: usize = 1_000;

impl User {
    /// A resource becomes available, or changes its presence (4.2, 4.4).
    pub(crate) fn on_available(&mut self, now: Now, index: usize, mut stanza: Stanza, effects: &mut Effects) {
        self.rewrite_outgoing(now, index, &mut stanza, effects);
        let Some(available) = AvailablePresence::parse(stanza.clone()) else {
            return self.reject(index, &stanza, StanzaCondition::BadRequest, effects);
        };
        let priority = available.priority;
        let Some(resource) = self.resources.get_mut(index) else { return };
        let is_initial = resource.presence.is_none();
        let accepted_messages = resource.accepts_messages();
        resource.presence = Some(Box::new(AvailablePresence { sent_at: Some(now.unix), ..available }));
        effects.cancel_timer(UserTimer::InitialPresence(resource.attachment).token());
        self.ended.retain(|ended| *ended != resource.jid);
        if priority >= 0 && !accepted_messages {
            self.begin_accepting(index);
        }
        if let Some(resource) = self.resources.get(index) {
            resource.send_snapshot(effects);
        }
        self.record_online(now, index, is_initial, effects);
        self.broadcast(&stanza, effects);
        if is_initial {
            self.record_first_presence(now, effects);
            self.emit(now, AccountFact::PresenceBroadcast(&stanza), effects);
            self.emit(now, AccountFact::ProbingContacts, effects);
            self.probe_contacts(index, effects);
            self.send_own_presences(index, effects);
            self.deliver_pending_requests(index, effects);
        }
        if is_initial || (priority >= 0 && !accepted_messages) {
            if priority >= 0 {
                self.share_stranded(StrandedScope::All, effects);
            }
            self.start_delivery(index, effects);
            self.begin_catch_up(index, effects);
            self.track_offline_delivery(now, index);
        }
        self.emit(now, AccountFact::PresenceSent(index), effects);
    }

    /// A resource becomes unavailable, or ends (4.5).
    pub(crate) fn on_unavailable(
        &mut self,
        now: Now,
        index: usize,
        stanza: Option<Stanza>,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.listener_data.is_greeted = false;
        let directed = resource.directed.take();
        self.on_remote_leave(now, index, None, effects);
        self.leave_local_rooms(now, index, effects);
        let Some(resource) = self.resources.get_mut(index) else { return };
        let was_available = resource.presence.take().is_some();
        let is_by_client = stanza.is_some();
        if is_by_client {
            resource.send_snapshot(effects);
        }
        let stanza =
            stanza.unwrap_or_else(|| bare_presence(PresenceType::Unavailable, resource.jid.clone().into()));
        if self.resources.iter().all(|resource| resource.presence.is_none()) {
            self.emit(now, AccountFact::Unavailable, effects);
        }
        self.record_online(now, index, false, effects);
        if was_available && is_by_client {
            // 4.5.2: the resource that sent it gets it too.
            self.reply(index, &stanza.clone().with_to(&self.jid), effects);
        }
        self.send_unavailable(now, &stanza, was_available, directed, effects);
    }

    /// Notifies everybody who has presence of a resource that it is unavailable.
    pub(crate) fn send_unavailable(
        &mut self,
        now: Now,
        stanza: &Stanza,
        was_available: bool,
        directed: Option<Arc<BTreeSet<Jid>>>,
        effects: &mut Effects,
    ) {
        if was_available {
            self.record_ended(stanza);
            self.broadcast(stanza, effects);
            self.emit(now, AccountFact::PresenceBroadcast(stanza), effects);
            self.record_last_activity(now, stanza, effects);
        }
        for to in directed.iter().flat_map(|directed| directed.iter()) {
            if was_available && self.sees_presence(to) {
                // This recipient has subscribed in the meantime, and was notified already.
                continue;
            }
            self.send_copy(stanza, to.clone(), effects);
        }
    }

    /// Sends presence to every subscribed contact (4.2.2, 4.4.2, 4.5.2), and to the user's own available resources.
    pub(crate) fn broadcast(&mut self, stanza: &Stanza, effects: &mut Effects) {
        self.send_to(self.roster.subscribers(), stanza, effects);
        self.send_to_available(&stanza.clone().with_to(&self.jid), effects);
    }

    /// Changes the presence of each available client, and sends it again.
    pub(crate) fn change_presence(&mut self, change: impl Fn(&mut Stanza), effects: &mut Effects) {
        for index in 0..self.resources.len() {
            let Some(resource) = self.resources.get_mut(index) else { break };
            let Some(presence) = &mut resource.presence else { continue };
            change(&mut presence.stanza);
            let stanza = presence.stanza.clone();
            resource.send_snapshot(effects);
            self.broadcast(&stanza, effects);
        }
    }

    /// Sends a probe to each contact to whom the user is subscribed (4.3.1).
    fn probe_contacts(&self, index: usize, effects: &mut Effects) {
        let Some(resource) = self.resources.get(index) else { return };
        let probe = bare_presence(PresenceType::Probe, resource.jid.clone().into());
        self.send_to(self.roster.subscriptions(), &probe, effects);
    }

    /// Sends the same stanza to each contact.
    pub(crate) fn send_to<'a>(
        &self,
        contacts: impl Iterator<Item = &'a BareJid>,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        for contact in contacts {
            self.send_copy(stanza, contact.to_jid(), effects);
        }
    }

    /// Sends a stanza to one more address.
    pub(crate) fn send_copy(&self, stanza: &Stanza, to: Jid, effects: &mut Effects) {
        self.route(stanza.clone().with_to(to), effects);
    }

    /// Shows the user's other resources to one that has become available (4.2.2).
    pub(crate) fn send_own_presences(&mut self, index: usize, effects: &mut Effects) {
        let others = self.resources.iter().enumerate().filter(|(other, _)| *other != index);
        let presences: Vec<Stanza> = others.filter_map(|(_, other)| self.last_presence(other)).collect();
        for presence in presences {
            self.reply(index, &presence.with_to(&self.jid), effects);
        }
    }

    /// True if this entity's account gets broadcast presence, because it is subscribed, or is the user itself.
    pub(crate) fn sees_presence(&self, entity: &Jid) -> bool {
        let bare = entity.to_bare();
        let is_subscribed = || self.roster.get(&bare).is_some_and(|item| item.subscription.state.is_from());
        self.account.is_some() && (bare == self.jid || is_subscribed())
    }

    /// Responds to a probe from a contact (4.3.2), or from a recipient of directed presence (4.6.6).
    pub(crate) fn on_probe(&mut self, now: Now, probe: &Stanza, effects: &mut Effects) {
        let Some(from) = probe.from() else { return };
        match probe.id() {
            Some(INTRODUCTION_PROBE_ID) => return self.on_introduction_probe(now, &from.to_bare(), effects),
            Some(RETURN_PROBE_ID) => return self.send_first_presence(&from.to_bare(), effects),
            _ => {}
        }
        let probed_resource = probe.to().and_then(Jid::resource);
        let responses = if self.sees_presence(from) {
            match probed_resource {
                // If nobody is available, the contact's clients already know since when.
                None if probe.id() == Some(AVAILABILITY_PROBE_ID) => self.current_presences().collect(),
                None if probe.id() == Some(RESYNC_PROBE_ID) => {
                    let all: Vec<Stanza> = self.current_presences().chain(self.ended_presences()).collect();
                    // Another server that has lost its state needs a response in any case.
                    let is_remote = self.hosts.is_remote(from);
                    if all.is_empty() && is_remote { self.full_presence(probe) } else { all }
                }
                None => self.full_presence(probe),
                Some(name) => self.minimal_presence(probe, |resource| resource.name() == name),
            }
        } else {
            self.minimal_presence(probe, |resource| {
                resource.has_directed_presence(from) && probed_resource == Some(resource.name())
            })
        };
        for mut response in responses {
            response.set_to(Some(from.clone()));
            let is_contact = self.roster.is_in_use(&from.to_bare());
            if response.presence_type() == PresenceType::Unsubscribed && is_contact {
                // This changes the stored state on the other side, so it must not overtake an earlier approval.
                response.set_to(Some(from.to_bare().to_jid()));
                self.send_subscription(now, response, effects);
            } else {
                self.route(response, effects);
            }
        }
    }

    fn current_presences(&self) -> impl Iterator<Item = Stanza> {
        self.resources.iter().filter_map(|resource| Some(resource.presence.as_ref()?.stanza.clone()))
    }

    /// The last presence of an available resource, with the time at which it was sent (XEP-0203).
    fn last_presence(&self, resource: &Resource) -> Option<Stanza> {
        let presence = resource.presence.as_ref()?;
        let mut stanza = presence.stanza.clone();
        if let Some(sent_at) = presence.sent_at {
            xep_0203_delay::stamp(&mut stanza, self.jid.as_str(), sent_at);
        }
        Some(stanza)
    }

    /// The last presence of each available resource (4.3.2, 4). If there is none, the time since which nobody is
    /// available (3).
    fn full_presence(&self, probe: &Stanza) -> Vec<Stanza> {
        let presences: Vec<Stanza> =
            self.resources.iter().filter_map(|resource| self.last_presence(resource)).collect();
        if !presences.is_empty() {
            return presences;
        }
        let mut away = bare_presence(PresenceType::Unavailable, self.jid.to_jid());
        away.set_id(probe.id());
        if let Some((at, _)) = &self.last_activity {
            xep_0203_delay::stamp(&mut away, self.jid.as_str(), *at);
        }
        vec![away]
    }

    /// Presence that only shows that a resource is available (4.3.2 for a full JID, 4.6.6). If it is not, or the
    /// sender may not know it, the response is the same as for an account that does not exist (4.3.2, 1).
    fn minimal_presence(&self, probe: &Stanza, predicate: impl Fn(&Resource) -> bool) -> Vec<Stanza> {
        let from = probe.from();
        if let Some(resource) = self.resources.iter().find(|resource| predicate(resource)) {
            let is_there =
                resource.presence.is_some() || from.is_some_and(|from| resource.has_directed_presence(from));
            let kind = if is_there { PresenceType::Available } else { PresenceType::Unavailable };
            let mut response = bare_presence(kind, resource.jid.clone().into());
            response.set_id(probe.id());
            return vec![response];
        }
        let is_known = from.is_some_and(|from| self.sees_presence(from));
        let kind = if is_known { PresenceType::Unavailable } else { PresenceType::Unsubscribed };
        let mut response = bare_presence(kind, self.jid.to_jid());
        if is_known && let Some(to) = probe.to() {
            response.set_from(Some(to.clone()));
        }
        response.set_id(probe.id());
        vec![response]
    }

    /// Handles presence from a contact, or directed presence (8.5.2.1.2, 8.5.3.1).
    /// `hidden` are names of resources that must not get it.
    pub(crate) fn deliver_presence(&mut self, stanza: &Stanza, hidden: &[String], effects: &mut Effects) {
        if let (PresenceType::Unavailable, Some(from)) = (stanza.presence_type(), stanza.from()) {
            // 4.6.1: a recipient that has become unavailable needs no notice when we do. It may be unavailable to one
            // resource only, as a room is.
            let named = stanza.to().and_then(Jid::resource);
            for resource in self.resources.iter_mut().filter(|r| named.is_none_or(|named| r.name() == named))
            {
                // A room of this server reports which occupant session has ended.
                if !resource.occupant_records.contains(from.bare()) && resource.remove_directed(from) {
                    resource.send_snapshot(effects);
                }
            }
        }
        match stanza.to().and_then(Jid::resource) {
            None if hidden.is_empty() => self.send_to_available(stanza, effects),
            None => {
                for index in 0..self.resources.len() {
                    let is_shown = |resource: &&Resource| {
                        resource.presence.is_some() && hidden.iter().all(|name| name != resource.name())
                    };
                    if self.resources.get(index).filter(is_shown).is_some() {
                        self.reply(index, stanza, effects);
                    }
                }
            }
            Some(_) => self.deliver_to_addressed(stanza.clone(), effects),
        }
    }

    /// Sends a stanza to every available resource, whatever its priority.
    pub(crate) fn send_to_available(&mut self, stanza: &Stanza, effects: &mut Effects) {
        let bytes = stanza.to_bytes();
        for index in 0..self.resources.len() {
            let Some(resource) = self.resources.get_mut(index) else { break };
            if resource.presence.is_some() {
                resource.deliver(bytes.clone(), StanzaSource::Transient, effects);
                self.check_queue(index, effects);
            }
        }
    }

    /// Handles directed presence of a resource (4.6).
    pub(crate) fn on_directed_presence(
        &mut self,
        now: Now,
        index: usize,
        mut stanza: Stanza,
        effects: &mut Effects,
    ) {
        let Some(to) = stanza.to().cloned() else { return };
        match stanza.presence_type() {
            PresenceType::Available => {
                self.rewrite_outgoing(now, index, &mut stanza, effects);
                self.on_remote_join(now, index, &stanza, effects);
            }
            _ => self.on_remote_leave(now, index, Some(&to), effects),
        }
        let is_subscribed = self.sees_presence(&to);
        let is_served = self.hosts.resolve(&to) != RouteTarget::Unroutable;
        let Some(resource) = self.resources.get_mut(index) else { return };
        if stanza.presence_type() == PresenceType::Unavailable {
            if resource.remove_directed(&to) {
                resource.send_snapshot(effects);
                self.record_online(now, index, true, effects);
            }
        } else {
            let gets_broadcast = is_subscribed && resource.presence.is_some();
            if !gets_broadcast && is_served {
                // An occupant keeps its address until the room has confirmed another one.
                let is_new = !resource.directed.as_ref().is_some_and(|directed| directed.contains(&to))
                    && !resource.occupant_records.is_present(to.bare());
                if is_new && !resource.add_directed(to, DIRECTED_MAX) {
                    let text = format!(
                        "a client can send directed presence to at most {DIRECTED_MAX} addresses, including \
                             rooms; leave a room first"
                    );
                    let error = StanzaError::new(StanzaCondition::ResourceConstraint).with_text(text);
                    return self.reject(index, &stanza, error, effects);
                }
                resource.send_snapshot(effects);
                self.record_online(now, index, is_new, effects);
            }
        }
        self.mark_directed(&mut stanza);
        if is_subscribed {
            self.supersede_approvals(index, &stanza, effects);
        }
        self.tag_occupant_session(now, index, &mut stanza, effects);
        self.relay_or_reject(index, stanza, effects);
    }

    /// Sends the current presence of every available resource to a contact that was just approved, or `unavailable`
    /// to one whose subscription ends (3.1.6, 3.2.2).
    pub(crate) fn send_presence_to(&self, contact: &BareJid, is_available: bool, effects: &mut Effects) {
        self.send_presence_to_address(&contact.to_jid(), is_available, effects);
    }

    /// Sends the current presence of every available resource, or `unavailable`, to a contact or one of its clients.
    pub(crate) fn send_presence_to_address(&self, to: &Jid, is_available: bool, effects: &mut Effects) {
        for resource in &self.resources {
            let Some(presence) = &resource.presence else { continue };
            let gone = || bare_presence(PresenceType::Unavailable, resource.jid.to_jid());
            let stanza = if is_available { presence.stanza.clone() } else { gone() };
            self.route(stanza.with_to(to), effects);
        }
    }
}

/// Presence with nothing but its type and sender.
pub(crate) fn bare_presence(kind: PresenceType, from: Jid) -> Stanza {
    Stanza::presence(kind).with_from(from)
}
