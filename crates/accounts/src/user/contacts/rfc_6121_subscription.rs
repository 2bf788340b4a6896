//! Presence subscriptions: the state machine of RFC 6121 section 3 and appendix A, with pre-approval (3.4), as pure
//! data. The user has the stanzas, the roster and the pending requests. This module decides what to do with them.
//!
//! Where section 3.3.3 and table 7 differ (an `unsubscribe` from a contact whose request is pending), this follows
//! the table. A pre-approval is used up by the request that it approves (3.4.2 leaves that open).

use stentor_xmpp::PresenceType;

/// The nine states (RFC 6121 A.1), from the user's perspective. `None` includes a contact who is not in the
/// roster at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub(crate) enum SubscriptionState {
    /// Neither is subscribed, and neither has asked.
    #[default]
    None,
    /// The user has asked.
    NonePendingOut,
    /// The contact has asked.
    NonePendingIn,
    /// Both have asked.
    NonePendingOutIn,
    /// The user is subscribed to the contact.
    To,
    /// The user is subscribed, and the contact has asked.
    ToPendingIn,
    /// The contact is subscribed to the user.
    From,
    /// The contact is subscribed, and the user has asked.
    FromPendingOut,
    /// Both are subscribed.
    Both,
}

/// A user's relation to one contact.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub(crate) struct RosterSubscription {
    /// The state of appendix A.
    pub state: SubscriptionState,
    /// True if the user approved a request that the contact has not made yet (3.4).
    pub approved: bool,
}

/// The presence types that manage subscriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SubscriptionType {
    /// Asks for a subscription.
    Subscribe,
    /// Gives up a subscription, or a request.
    Unsubscribe,
    /// Approves a request, or pre-approves one.
    Subscribed,
    /// Denies a request, or cancels a subscription or a pre-approval.
    Unsubscribed,
}

/// Presence that follows a change of the contact's subscription, from each available resource of the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FollowUpPresence {
    /// Current presence, after the `subscribed` (3.1.5).
    Available,
    /// `unavailable`, before the `unsubscribed` (3.2.2, 3.3.3).
    Unavailable,
}

/// The result of a stanza that the user sent to a contact (A.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OutboundTransition {
    /// The resulting subscription.
    pub subscription: RosterSubscription,
    /// True if the stanza goes on to the contact, from the user's bare JID to the contact's.
    pub route: bool,
    /// True if the roster item is pushed to the user's interested resources, after routing. If
    /// [`RosterSubscription::needs_item`], a missing item is created. Without an item, nothing is pushed.
    pub push: bool,
    /// Presence that the contact gets in addition.
    pub notify: Option<FollowUpPresence>,
}

/// The result of a stanza that a contact sent to the user (A.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InboundTransition {
    /// The resulting subscription.
    pub subscription: RosterSubscription,
    /// True if the stanza is delivered, before the push. A `subscribe` goes to the available resources, and is stored
    /// completely until it is answered (3.1.3). The others go to the interested resources.
    pub deliver: bool,
    /// True if the roster item is pushed to the user's interested resources, as in [`OutboundTransition`].
    pub push: bool,
    /// The automatic reply on behalf of the user, from bare JID to bare JID.
    pub reply: Option<SubscriptionType>,
    /// Presence that the contact gets in addition.
    pub notify: Option<FollowUpPresence>,
}

impl SubscriptionState {
    /// All nine, in the order of A.1.
    #[cfg(test)]
    pub(crate) const ALL: [Self; 9] = [
        Self::None,
        Self::NonePendingOut,
        Self::NonePendingIn,
        Self::NonePendingOutIn,
        Self::To,
        Self::ToPendingIn,
        Self::From,
        Self::FromPendingOut,
        Self::Both,
    ];

    /// True if the user is subscribed to the contact.
    pub(crate) fn is_to(self) -> bool {
        matches!(self, Self::To | Self::ToPendingIn | Self::Both)
    }

    /// True if the contact is subscribed to the user.
    pub(crate) fn is_from(self) -> bool {
        matches!(self, Self::From | Self::FromPendingOut | Self::Both)
    }

    /// True if the user has asked the contact, who has not answered.
    pub(crate) fn is_pending_out(self) -> bool {
        matches!(self, Self::NonePendingOut | Self::NonePendingOutIn | Self::FromPendingOut)
    }

    /// True if the contact has asked the user, who has not answered. The roster item does not show this.
    pub(crate) fn is_pending_in(self) -> bool {
        matches!(self, Self::NonePendingIn | Self::NonePendingOutIn | Self::ToPendingIn)
    }

    /// The next state by tables 2 to 5. Pre-approval does not change the state.
    fn after_outbound(self, stanza: SubscriptionType) -> Self {
        use SubscriptionType as Type;
        match (stanza, self) {
            (Type::Subscribe, Self::None) => Self::NonePendingOut,
            (Type::Subscribe, Self::NonePendingIn) => Self::NonePendingOutIn,
            (Type::Subscribe, Self::From) => Self::FromPendingOut,
            (Type::Subscribed, Self::NonePendingIn) => Self::From,
            (Type::Subscribed, Self::NonePendingOutIn) => Self::FromPendingOut,
            (Type::Subscribed, Self::ToPendingIn) => Self::Both,
            (Type::Unsubscribe, _) => self.without_to(),
            (Type::Unsubscribed, _) => self.without_from(),
            (Type::Subscribe | Type::Subscribed, _) => self,
        }
    }

    /// The next state by tables 6 to 9.
    fn after_inbound(self, stanza: SubscriptionType) -> Self {
        use SubscriptionType as Type;
        match (stanza, self) {
            (Type::Subscribe, Self::None) => Self::NonePendingIn,
            (Type::Subscribe, Self::NonePendingOut) => Self::NonePendingOutIn,
            (Type::Subscribe, Self::To) => Self::ToPendingIn,
            (Type::Subscribed, Self::NonePendingOut) => Self::To,
            (Type::Subscribed, Self::NonePendingOutIn) => Self::ToPendingIn,
            (Type::Subscribed, Self::FromPendingOut) => Self::Both,
            (Type::Unsubscribe, _) => self.without_from(),
            (Type::Unsubscribed, _) => self.without_to(),
            (Type::Subscribe | Type::Subscribed, _) => self,
        }
    }

    /// The state without the user's subscription and request.
    fn without_to(self) -> Self {
        match self {
            Self::NonePendingOut | Self::To => Self::None,
            Self::NonePendingOutIn | Self::ToPendingIn => Self::NonePendingIn,
            Self::FromPendingOut | Self::Both => Self::From,
            Self::None | Self::NonePendingIn | Self::From => self,
        }
    }

    /// The state without the contact's subscription and request.
    fn without_from(self) -> Self {
        match self {
            Self::NonePendingIn | Self::From => Self::None,
            Self::NonePendingOutIn | Self::FromPendingOut => Self::NonePendingOut,
            Self::ToPendingIn | Self::Both => Self::To,
            Self::None | Self::NonePendingOut | Self::To => self,
        }
    }
}

impl RosterSubscription {
    /// The `subscription` attribute of the roster item (2.1.2.5).
    pub(crate) fn attribute(self) -> &'static str {
        match (self.state.is_to(), self.state.is_from()) {
            (false, false) => "none",
            (true, false) => "to",
            (false, true) => "from",
            (true, true) => "both",
        }
    }

    /// True if the roster item has `ask='subscribe'` (2.1.2.2).
    pub(crate) fn asks(self) -> bool {
        self.state.is_pending_out()
    }

    /// Restores the stored values: [`attribute`](Self::attribute), [`asks`](Self::asks), `approved`, and
    /// [`is_pending_in`](SubscriptionState::is_pending_in). Flags that add nothing to the attribute are dropped. `None`
    /// for an unknown attribute.
    pub(crate) fn from_stored(attribute: &str, asks: bool, approved: bool, pending_in: bool) -> Option<Self> {
        let state = match (attribute, asks, pending_in) {
            ("none", false, false) => SubscriptionState::None,
            ("none", true, false) => SubscriptionState::NonePendingOut,
            ("none", false, true) => SubscriptionState::NonePendingIn,
            ("none", true, true) => SubscriptionState::NonePendingOutIn,
            ("to", _, false) => SubscriptionState::To,
            ("to", _, true) => SubscriptionState::ToPendingIn,
            ("from", false, _) => SubscriptionState::From,
            ("from", true, _) => SubscriptionState::FromPendingOut,
            ("both", _, _) => SubscriptionState::Both,
            _ => return None,
        };
        Some(Self { state, approved })
    }

    /// True if the subscription needs a roster item. A pending request from the contact alone does not (3.1.3).
    pub(crate) fn needs_item(self) -> bool {
        self.attribute() != "none" || self.asks() || self.approved
    }

    /// The user sends `stanza` to the contact (A.2).
    pub(crate) fn outbound(self, stanza: SubscriptionType) -> OutboundTransition {
        let state = self.state.after_outbound(stanza);
        let is_granted = state.is_from() && !self.state.is_from();
        let is_cancelled = self.state.is_from() && !state.is_from();
        let (route, approved) = match stanza {
            SubscriptionType::Subscribe | SubscriptionType::Unsubscribe => (true, self.approved),
            // 3.4.2: an approval goes to the contact if there was a request. Without one, it is a pre-approval, and
            // stays here.
            SubscriptionType::Subscribed => (is_granted, !state.is_from()),
            // 3.2.2: only an existing request or subscription can be denied or cancelled. The contact is not notified
            // when a pre-approval ends.
            SubscriptionType::Unsubscribed => (state != self.state, false),
        };
        let subscription = Self { state, approved };
        // 3.2.2, 3: a denial is pushed too, even if the item looks the same.
        let is_denial = route && stanza == SubscriptionType::Unsubscribed;
        // 3.1.2: so is a request that was pending already.
        let is_request = stanza == SubscriptionType::Subscribe && !state.is_to();
        let presence = is_granted
            .then_some(FollowUpPresence::Available)
            .or(is_cancelled.then_some(FollowUpPresence::Unavailable));
        OutboundTransition {
            subscription,
            route,
            push: subscription.differs_visibly(self) || is_denial || is_request,
            notify: presence,
        }
    }

    /// The contact sends `stanza` to the user (A.3).
    pub(crate) fn inbound(self, stanza: SubscriptionType) -> InboundTransition {
        if stanza == SubscriptionType::Subscribe && (self.state.is_from() || self.approved) {
            return self.auto_approve();
        }
        let state = self.state.after_inbound(stanza);
        let is_changed = state != self.state;
        let subscription = Self { state, ..self };
        let is_unsubscribe = stanza == SubscriptionType::Unsubscribe;
        InboundTransition {
            subscription,
            // A.3: if the state does not change, nothing is delivered.
            deliver: is_changed,
            push: subscription.differs_visibly(self),
            reply: (is_unsubscribe && is_changed).then_some(SubscriptionType::Unsubscribed),
            notify: (self.state.is_from() && !state.is_from()).then_some(FollowUpPresence::Unavailable),
        }
    }

    /// Answers a request without asking the user. Either the contact is subscribed already (table 6, note 2), or the
    /// request was approved before (3.4.2). In both cases, the contact's server needs the current presence.
    fn auto_approve(self) -> InboundTransition {
        let state = self.state.after_inbound(SubscriptionType::Subscribe);
        let subscription =
            Self { state: state.after_outbound(SubscriptionType::Subscribed), approved: false };
        let reply = Some(SubscriptionType::Subscribed);
        let presence = Some(FollowUpPresence::Available);
        InboundTransition {
            subscription,
            deliver: false,
            push: subscription.differs_visibly(self),
            reply,
            notify: presence,
        }
    }

    /// The user removes the contact from the roster (2.5.2). Returns the stanzas that the contact gets on behalf of
    /// the user, in this order. Before `unsubscribed` to a subscribed contact, each available resource sends
    /// `unavailable` (3.2.2). Pending requests are withdrawn or denied as well, so that nothing is left on the other
    /// side.
    pub(crate) fn removal(self) -> impl Iterator<Item = SubscriptionType> {
        let unsubscribe = self.state.is_to() || self.state.is_pending_out();
        let unsubscribed = self.state.is_from() || self.state.is_pending_in();
        let first = unsubscribe.then_some(SubscriptionType::Unsubscribe);
        first.into_iter().chain(unsubscribed.then_some(SubscriptionType::Unsubscribed))
    }

    fn differs_visibly(self, other: Self) -> bool {
        (self.attribute(), self.asks(), self.approved) != (other.attribute(), other.asks(), other.approved)
    }
}

impl SubscriptionType {
    /// `None` if this type of presence does not manage subscriptions.
    pub(crate) fn from_presence(presence: PresenceType) -> Option<Self> {
        match presence {
            PresenceType::Subscribe => Some(Self::Subscribe),
            PresenceType::Unsubscribe => Some(Self::Unsubscribe),
            PresenceType::Subscribed => Some(Self::Subscribed),
            PresenceType::Unsubscribed => Some(Self::Unsubscribed),
            PresenceType::Available
            | PresenceType::Unavailable
            | PresenceType::Probe
            | PresenceType::Error => None,
        }
    }
}

impl From<SubscriptionType> for PresenceType {
    fn from(stanza: SubscriptionType) -> Self {
        match stanza {
            SubscriptionType::Subscribe => Self::Subscribe,
            SubscriptionType::Unsubscribe => Self::Unsubscribe,
            SubscriptionType::Subscribed => Self::Subscribed,
            SubscriptionType::Unsubscribed => Self::Unsubscribed,
        }
    }
}

#[cfg(test)]
#[path = "rfc_6121_subscription_tests.rs"]
mod tests;
