//! RFC 6121 section 2: the roster. Get, set, push, versioning (2.6).

use super::rfc_6121_subscription::SubscriptionState;
use super::roster::RosterItem;
use super::subscribing::SubscriptionActor;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, RequestOrigin};
use crate::user::{AccountFact, User};
use stentor_engine::{Effects, Now};
use stentor_entity_core::account_model::collection::{ROSTER, STATE};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::contacts::{DeclineRequest, IncludeRequests, ListPresence};
use stentor_entity_core::stanza::limit::LimitKind;
use stentor_xml::{ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, IqType, Stanza, StanzaCondition, StanzaError, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    requests: &[
        (IqTarget::OwnAccount, ns::ROSTER, User::roster_iq),
        (IqTarget::Account, ns::ROSTER, |user, request, _| user.reject_roster_iq(request)),
        (IqTarget::Operator, DeclineRequest::NAMESPACE, User::decline_request),
        (IqTarget::Operator, ListPresence::NAMESPACE, |user, _, _| user.list_presence()),
        // Appendix E.1.3: clients of RFC 3921 establish a session. There is nothing left to do for that.
        (IqTarget::OwnAccount, ns::SESSION, |_, _, _| Ok(HandlerResponse::Empty)),
        (IqTarget::Server, ns::SESSION, |_, _, _| Ok(HandlerResponse::Empty)),
    ],
    ..ProtocolFeature::named("RFC 6121", "XMPP: Instant Messaging and Presence", "")
};

/// The maximum size in bytes of a contact's name, and of a group's (RFC 6121 2.3.3 asks for a limit).
const NAME_BYTES_MAX: usize = 1_023;
/// The maximum number of groups of one contact.
const GROUPS_MAX: usize = 64;

impl User {
    /// The error for a new contact when the roster is full.
    pub(super) fn roster_full_error(&self) -> StanzaError {
        let text = format!(
            "the roster can have at most {} contacts; remove a contact first",
            self.hosts.limits.roster_items_max
        );
        LimitKind::Quota.add_to(StanzaError::new(StanzaCondition::ResourceConstraint).with_text(text))
    }

    /// A roster get (2.2), which also asks for pushes, or a roster set (2.3 to 2.5).
    fn roster_iq(&mut self, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
        match request.kind {
            IqType::Get => self.roster_get(request),
            _ => self.roster_set(request, effects),
        }
    }

    /// 2.1.5: only the account's own clients may use its roster. The error does not reveal whether the account
    /// exists.
    fn reject_roster_iq(&self, request: &IqRequest<'_>) -> HandlerResult {
        if request.kind == IqType::Get {
            self.check_trusted(request)?;
        }
        Err(StanzaCondition::Forbidden.into())
    }

    /// 2.1.6: a client that has asked for the roster gets its changes.
    pub(crate) fn mark_interested(&mut self, request: &IqRequest<'_>, effects: &mut Effects) {
        if let Some(resource) = self.client_of(request)
            && !std::mem::replace(&mut resource.is_interested, true)
        {
            resource.send_snapshot(effects);
        }
    }

    fn roster_get(&self, request: &IqRequest<'_>) -> HandlerResult {
        let version = self.roster.version.to_string();
        if request.payload.attribute("ver") == Some(&version) {
            // 2.6.3: the client has the current version.
            return Ok(HandlerResponse::Empty);
        }
        let mut query = ElementBuilder::new("query", ns::ROSTER).attr("ver", &version);
        for item in self.roster.iter().filter(|item| item.is_visible()) {
            query = item.write(query);
        }
        let has_marker = request.payload.child(IncludeRequests::NAME, IncludeRequests::NAMESPACE).is_some();
        if has_marker && request.origin == RequestOrigin::Operator {
            query = self.write_requests(query);
        }
        Ok(HandlerResponse::Payload(query.build()))
    }

    fn roster_set(&mut self, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
        let mut items = request.payload.children();
        // 2.1.5: exactly one item.
        let (Some(given), None) = (items.next(), items.next()) else {
            return Err(StanzaCondition::BadRequest.into());
        };
        if !given.is("item", ns::ROSTER) {
            return Err(StanzaCondition::BadRequest.into());
        }
        let jid = given.attribute("jid").ok_or(StanzaCondition::BadRequest)?;
        let jid = BareJid::parse(jid).map_err(|_| StanzaCondition::JidMalformed)?;
        if jid == self.jid {
            // 2.3.3 allows refusing the user's own address. The user's resources see each other without it.
            return Err(StanzaCondition::NotAllowed.into());
        }
        if given.attribute("subscription") == Some("remove") {
            return self.roster_remove(request.now, &jid, effects);
        }
        let is_new = !self.roster.is_in_use(&jid);
        if is_new && self.roster.visible_count() >= self.hosts.limits.roster_items_max {
            return Err(self.roster_full_error());
        }
        let mut item = self.roster.own_item(&jid);
        // A client echoes the name and the groups that it was shown. The server's do not become the user's own.
        let shares = self.roster.shares(&item.jid);
        let mut groups = groups(given)?;
        let default_name = self.roster.get(&jid).and_then(RosterItem::default_name);
        let name = given.attribute("name").filter(|name| !name.is_empty());
        if item.chosen_name.is_some() || name != default_name {
            item.chosen_name = name.map(Into::into);
        }
        groups.retain(|group| {
            item.extras.groups.contains(group) || shares.iter().all(|share| share.label != *group)
        });
        item.is_listed |= shares.is_empty() || !groups.is_empty();
        item.set_groups(groups);
        if item.chosen_name.as_ref().is_some_and(|name| name.len() > NAME_BYTES_MAX) {
            return Err(limit_error(format!(
                "the name of a contact can have at most {NAME_BYTES_MAX} bytes"
            )));
        }
        // A component (XEP-0356) decides for its own addresses, so nobody has to approve.
        if request.from.domain() == item.jid.domain() && self.roster_privilege(request.stanza) == Some(true) {
            item.subscription.state = match given.attribute("subscription") {
                Some("both") => SubscriptionState::Both,
                Some("to") => SubscriptionState::To,
                Some("from") => SubscriptionState::From,
                _ => item.subscription.state,
            };
            self.report_subscription(request.now, &item, SubscriptionActor::Contact, effects);
        }
        self.change_item(request.now, item, true, effects);
        Ok(HandlerResponse::Empty)
    }

    /// Removes a contact (2.5). This also ends both subscriptions.
    fn roster_remove(&mut self, now: Now, jid: &BareJid, effects: &mut Effects) -> HandlerResult {
        let Some(item) = self.roster.get(jid).filter(|item| item.is_visible()).cloned() else {
            return Err(StanzaCondition::ItemNotFound.into());
        };
        if let Some(share) = item.shares().first() {
            // The push is for a client that has removed the contact without waiting for the response.
            self.change_item(now, item.without_shares(), true, effects);
            let text = format!("this contact is in your group {}", share.label);
            return Err(StanzaError::new(StanzaCondition::NotAllowed).with_text(text));
        }
        self.cancel_subscriptions(now, jid, effects);
        self.replace_item(now, item.cleared(), effects);
        self.put_roster_version(effects);
        Ok(HandlerResponse::Empty)
    }

    /// Removes the item of a removed account, which needs no notice. The groups that still share it end that themselves.
    pub(crate) fn erase_contact(&mut self, now: Now, jid: &BareJid, effects: &mut Effects) {
        let Some(item) = self.roster.get(jid) else { return };
        let cleared = item.cleared();
        self.report_subscription(now, &cleared, SubscriptionActor::Contact, effects);
        self.replace_item(now, cleared, effects);
        self.put_roster_version(effects);
    }

    /// Stores the user's own item of a contact, and pushes it to the clients that see it. The contact's groups stay.
    pub(crate) fn change_item(&mut self, now: Now, own: RosterItem, is_pushed: bool, effects: &mut Effects) {
        let jid = own.jid.clone();
        let shares = self.roster.shares(&own.jid).to_vec();
        self.store_roster_item(now, own.with_shares(shares), effects);
        if is_pushed {
            self.push_roster_item(now, &jid, false, effects);
            self.put_roster_version(effects);
        }
    }

    /// Replaces and pushes a whole item, also with its groups. The caller stores the roster's version.
    pub(super) fn replace_item(&mut self, now: Now, item: RosterItem, effects: &mut Effects) {
        let jid = item.jid.clone();
        let is_removed = !item.is_visible();
        let was_in_use = self.roster.is_in_use(&jid);
        self.replace_silently(now, item, effects);
        if was_in_use || !is_removed {
            self.push_roster_item(now, &jid, is_removed, effects);
        }
    }

    /// Replaces a whole item by one that looks the same to clients.
    pub(super) fn replace_silently(&mut self, now: Now, item: RosterItem, effects: &mut Effects) {
        match item.is_empty() {
            true => self.delete_item(now, &item.jid, effects),
            false => self.store_roster_item(now, item, effects),
        }
    }

    fn store_roster_item(&mut self, now: Now, item: RosterItem, effects: &mut Effects) {
        effects.put(ROSTER, item.jid.as_str(), item.to_json());
        self.emit(now, AccountFact::RosterChanging(&item.jid), effects);
        self.roster.put(item);
    }

    /// Removes an item that has no content any more.
    pub(crate) fn delete_item(&mut self, now: Now, jid: &BareJid, effects: &mut Effects) {
        self.emit(now, AccountFact::RosterChanging(jid), effects);
        self.roster.remove(jid);
        effects.delete(ROSTER, jid.as_str());
    }

    pub(crate) fn put_roster_version(&self, effects: &mut Effects) {
        let version = self.roster.version;
        effects.put(STATE, "roster", format!("{{\"v\":1,\"version\":{version}}}"));
    }

    /// Sends a roster push (2.1.6) with the next version, to every resource that asked for the roster.
    fn push_roster_item(&mut self, now: Now, jid: &BareJid, is_removed: bool, effects: &mut Effects) {
        // A restored backup has an earlier version. A plain counter would repeat versions that clients have cached.
        self.roster.version = now.unix.max(self.roster.version + 1);
        let query = ElementBuilder::new("query", ns::ROSTER).attr("ver", self.roster.version.to_string());
        let query = match self.roster.get(jid) {
            Some(item) if !is_removed => item.write(query),
            _ => query.open("item", ns::ROSTER).attr("jid", jid.as_str()).attr("subscription", "remove"),
        };
        let query = query.build();
        self.emit(now, AccountFact::RosterChanged(&query), effects);
        for index in 0..self.resources.len() {
            let Some(resource) = self.resources.get_mut(index).filter(|r| r.is_interested) else { continue };
            let push = Stanza::iq(IqType::Set, &resource.next_iq_id()).with_to(&resource.jid).with(&query);
            self.reply(index, &push, effects);
        }
    }
}

/// The error for an item that is beyond the limit in this text (2.3.3).
fn limit_error(text: String) -> StanzaError {
    StanzaError::new(StanzaCondition::NotAcceptable).with_text(text)
}

/// The groups of an item (2.1.2.6). None may be empty, too long, or there twice.
fn groups(item: ElementRef<'_>) -> Result<Vec<Box<str>>, StanzaError> {
    let mut groups: Vec<Box<str>> = Vec::new();
    for group in item.children().filter(|child| child.is("group", ns::ROSTER)) {
        let name: Box<str> = group.text().into();
        // 2.3.3.
        if name.is_empty() || name.len() > NAME_BYTES_MAX {
            return Err(limit_error(format!("the name of a group must have 1 to {NAME_BYTES_MAX} bytes")));
        }
        if groups.len() >= GROUPS_MAX {
            return Err(limit_error(format!("a contact can be in at most {GROUPS_MAX} groups")));
        }
        if groups.contains(&name) {
            return Err(StanzaCondition::BadRequest.into());
        }
        groups.push(name);
    }
    Ok(groups)
}
