//! The refusals of PubSub nodes in words. Most have only a condition on the wire (XEP-0060 11.2).

use stentor_xmpp::{StanzaCondition, StanzaError};

use crate::ControlError;

/// The advice for the conditions of XEP-0060 that an operation can meet.
const ADVICE: &[(&str, &str)] = &[
    ("closed-node", "the node is private; name the account in `node set` first"),
    (
        "not-in-roster-group",
        "only certain contacts of the owner may read the node; name the account in `node set`",
    ),
    (
        "presence-subscription-required",
        "only contacts of the owner may read the node; name the account in `node set`",
    ),
    ("not-subscribed", "the account is not subscribed to the node; `node show` lists the subscribers"),
    (
        "pending-subscription",
        "an owner has yet to approve the subscription; `node set` subscribes without that",
    ),
    ("item-forbidden", "the node takes no items; set its option persist_items or deliver_payloads"),
    ("unsupported-access-model", "access_model must be open, presence, roster, authorize or whitelist"),
    ("unsupported", "the options of the node do not allow this; `node show` lists them"),
];

/// The error for a request that a node has refused.
pub(crate) fn to_node_error(error: &StanzaError) -> ControlError {
    ControlError::from_stanza_error(error, explain(error))
}

/// Says why a node has refused a request, and what to do.
fn explain(error: &StanzaError) -> String {
    if let Some(text) = &error.text {
        return text.to_string();
    }
    let name = error.application.as_deref().and_then(|element| element.split(['<', ' ']).nth(1));
    let specific = ADVICE.iter().find(|(condition, _)| Some(*condition) == name);
    let advice = match (specific, error.condition) {
        (Some((_, advice)), _) => advice,
        (None, StanzaCondition::ItemNotFound) => {
            "there is no such node; check its name, or create it with `node set`"
        }
        (None, StanzaCondition::Conflict) => "the node already exists; `node show` names its owners",
        (None, StanzaCondition::Forbidden) => {
            "the account is not allowed to do this; `node show` lists the rights, and `node set` gives them"
        }
        (None, _) => "the node has refused the request",
    };
    format!("{advice} ({})", error.condition.name())
}
