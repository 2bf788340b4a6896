//! Why a node refuses a request (XEP-0060 11.2), and the stanza error for each reason.

use super::options::{self, NodeHost, NodeOptionError};
use crate::stanza::limit::LimitKind;
use stentor_xmpp::{StanzaCondition, StanzaError, StanzaErrorType};

const ERRORS_NS: &str = "http://jabber.org/protocol/pubsub#errors";

/// Why a request was refused. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PubSubError {
    /// The node does not exist.
    NodeNotFound,
    /// The request names no node.
    NodeRequired,
    /// The request names no item.
    ItemRequired,
    /// A publication has more than one item (7.1.1).
    SeveralItems,
    /// An item has no payload.
    PayloadRequired,
    /// An item has more than one payload.
    InvalidPayload,
    /// Something is too long: what it is, and its limit in bytes.
    TooBig(&'static str, usize),
    /// There is a node of this name.
    Exists,
    /// The node is full, and removes no items silently. The fields are the limit and its unit.
    Full(u64, &'static str),
    /// There is no room for more: who has the limit, the limit, and its unit.
    QuotaExceeded(&'static str, u64, &'static str),
    /// This many requests are already queued.
    Busy(usize),
    /// A request names more items than this.
    TooManyIds(usize),
    /// The node is not configured as the publisher expects (7.1.5).
    PreconditionNotMet,
    /// The access model does not exist.
    UnsupportedAccessModel,
    /// A form has an invalid value.
    BadForm,
    /// This option cannot have the value in a form.
    BadOption(&'static str, NodeHost),
    /// Only people who see the owner's presence may do this.
    PresenceRequired,
    /// Only people in certain groups of the owner's roster may do this.
    NotInGroup,
    /// Only people with an affiliation may do this.
    Closed,
    /// Only the owner may do this.
    Forbidden,
    /// The address to be subscribed does not belong to the sender of the request.
    InvalidJid,
    /// There is no such subscription.
    NotSubscribed,
    /// The request is not supported. The text is the name of its feature.
    Unsupported(&'static str),
    /// Only subscribers may read.
    SubscriptionRequired,
    /// No owner has decided yet whether the subscription is approved.
    PendingSubscription,
    /// The node has as many subscriptions as it may have, or the subscriber has: which of them, and the limit.
    TooManySubscriptions(&'static str, usize),
    /// This node has no items. It only sends notifications.
    ItemForbidden,
    /// The request names no subscriber.
    JidRequired,
    /// The subscription options are invalid.
    InvalidOptions,
    /// Only the operator creates nodes here.
    CreationReserved,
    /// The sender's host has no direct chats, and the change would let the sender write to another person.
    NoDirectChats,
    /// The account has created as many nodes as it may.
    TooManyNodes(u32),
    /// Somebody has published too many items in a minute: the limit, its unit, and the seconds to wait.
    RateLimited(u64, &'static str, u64),
    /// This many notifications, or this many bytes of them, are still in flight.
    Backlogged(usize, usize),
}

impl PubSubError {
    /// The text for people. Each limit has one that names it.
    fn text(self) -> Option<String> {
        Some(match self {
            Self::TooBig(what, max) => format!("{what} can have at most {max} bytes."),
            Self::Full(max, unit) => format!("This node can hold {max} {unit}. Delete some items first."),
            Self::QuotaExceeded(who, max, unit) => format!("{who} can have at most {max} {unit}."),
            Self::Busy(max) => format!("{max} requests are already pending. Try again in a few seconds."),
            Self::TooManyIds(max) => {
                format!("A request can specify at most {max} items. Split it into several requests.")
            }
            Self::CreationReserved => "Only the operator can create nodes here.".to_owned(),
            Self::NoDirectChats => {
                "Your account cannot subscribe other people, or make them owners.".to_owned()
            }
            Self::SeveralItems => "A request can publish only one item.".to_owned(),
            Self::BadOption(name, node_host) => options::describe_allowed_values(name, node_host)?,
            Self::TooManySubscriptions(who, max) => format!("{who} can have at most {max} subscriptions."),
            Self::TooManyNodes(max) => format!("An account can have {max} nodes here. Delete one first."),
            Self::RateLimited(max, unit, seconds) => {
                format!("A node accepts at most {max} {unit} per minute. Try again in {seconds} seconds.")
            }
            Self::Backlogged(max, bytes) => format!(
                "At most {max} notifications, or {bytes} bytes of notifications, can be in flight. Try again in a \
                 few seconds."
            ),
            _ => return None,
        })
    }
}

impl From<PubSubError> for StanzaError {
    fn from(refusal: PubSubError) -> Self {
        use PubSubError as R;
        use StanzaCondition::{
            BadRequest, Conflict, FeatureNotImplemented, Forbidden, ItemNotFound, NotAcceptable, NotAllowed,
            NotAuthorized, PolicyViolation, ResourceConstraint, UnexpectedRequest,
        };
        use StanzaErrorType::{Auth, Cancel, Modify, Wait};
        let (condition, kind, name) = match refusal {
            R::NodeNotFound => (ItemNotFound, Cancel, ""),
            R::NodeRequired => (BadRequest, Modify, "nodeid-required"),
            R::ItemRequired => (BadRequest, Modify, "item-required"),
            R::SeveralItems => (BadRequest, Modify, ""),
            R::PayloadRequired => (BadRequest, Modify, "payload-required"),
            R::InvalidPayload => (BadRequest, Modify, "invalid-payload"),
            R::TooBig(..) => (NotAcceptable, Modify, "payload-too-big"),
            R::Exists => (Conflict, Cancel, ""),
            R::Full(..) => (Conflict, Cancel, "node-full"),
            R::QuotaExceeded(..) | R::Busy(_) | R::Backlogged(..) => (ResourceConstraint, Wait, ""),
            R::PreconditionNotMet => (Conflict, Cancel, "precondition-not-met"),
            R::UnsupportedAccessModel => (NotAcceptable, Modify, "unsupported-access-model"),
            R::BadForm | R::BadOption(..) | R::TooManyIds(_) => (NotAcceptable, Modify, ""),
            R::PresenceRequired => (NotAuthorized, Auth, "presence-subscription-required"),
            R::NotInGroup => (NotAuthorized, Auth, "not-in-roster-group"),
            R::Closed => (NotAllowed, Cancel, "closed-node"),
            R::Forbidden | R::CreationReserved | R::NoDirectChats => (Forbidden, Auth, ""),
            R::InvalidJid => (BadRequest, Modify, "invalid-jid"),
            R::NotSubscribed => (UnexpectedRequest, Cancel, "not-subscribed"),
            R::SubscriptionRequired => (NotAuthorized, Auth, "not-subscribed"),
            R::PendingSubscription => (NotAuthorized, Auth, "pending-subscription"),
            R::TooManySubscriptions(..) => (PolicyViolation, Wait, "too-many-subscriptions"),
            R::ItemForbidden => (BadRequest, Modify, "item-forbidden"),
            R::JidRequired => (BadRequest, Modify, "jid-required"),
            R::InvalidOptions => (BadRequest, Modify, "invalid-options"),
            R::TooManyNodes(_) | R::RateLimited(..) => (PolicyViolation, Wait, ""),
            R::Unsupported(feature) => {
                let element = format!("<unsupported xmlns='{ERRORS_NS}' feature='{feature}'/>");
                return Self::new(FeatureNotImplemented).with_application(element);
            }
        };
        let error = Self { text: refusal.text(), ..Self::new(condition).with_type(kind) };
        match (refusal, name) {
            (R::QuotaExceeded(..), _) => LimitKind::Quota.add_to(error),
            (R::RateLimited(.., seconds), _) => LimitKind::Rate { seconds }.add_to(error),
            (_, "") => error,
            (_, name) => error.with_application(format!("<{name} xmlns='{ERRORS_NS}'/>")),
        }
    }
}

impl From<NodeOptionError> for PubSubError {
    fn from(error: NodeOptionError) -> Self {
        match error {
            NodeOptionError::AccessModel => Self::UnsupportedAccessModel,
            NodeOptionError::Collection => Self::Unsupported("collections"),
            // Only publishing options are refused for this reason (7.1.5).
            NodeOptionError::Unknown => Self::PreconditionNotMet,
            NodeOptionError::Value(name, node_host) => Self::BadOption(name, node_host),
        }
    }
}
