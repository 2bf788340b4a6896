//! RFC 6121 section 8.5: what a server does with a stanza for a local account. Its table 1, and the rules for
//! presence and iq around it.

use stentor_entity_core::stanza::xep_0334_hints::is_storable;
use stentor_xmpp::{MessageType, Stanza};

/// True if a message must be stored for users who are offline, and so must not be lost. These are chat and normal
/// messages that are [storable](is_storable).
pub(crate) fn must_store(stanza: &Stanza) -> bool {
    matches!(stanza.message_type(), MessageType::Chat | MessageType::Normal) && is_storable(stanza)
}

/// How the stanza is addressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressMatch {
    /// To the bare JID.
    Bare,
    /// To the full JID of a resource that is here.
    Match,
    /// To a full JID that does not exist.
    NoMatch,
}

/// The available resources of the account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccountAvailability {
    /// None.
    None,
    /// Only with negative priority.
    Negative,
    /// At least one that accepts messages.
    NonNegative,
}

/// The delivery decision for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryDecision {
    /// To every resource whose priority is not negative. 8.5.2.1.1 leaves the choice. All of them get it, since a
    /// person has one conversation on several devices.
    All,
    /// To the resource it names.
    Named,
    /// Kept until a resource accepts messages (XEP-0160).
    Offline,
    /// `<service-unavailable/>` to the sender.
    Reject,
    /// Dropped without a response.
    Ignore,
}

/// RFC 6121 8.5.4, table 1, for an account that exists.
pub(crate) fn decide_delivery(
    kind: MessageType,
    address_match: AddressMatch,
    availability: AccountAvailability,
) -> DeliveryDecision {
    use MessageType::{Chat, Error, Groupchat, Headline, Normal};
    match (address_match, kind) {
        // 8.5.3.1: the type does not matter.
        (AddressMatch::Match, _) => DeliveryDecision::Named,
        (_, Error) => DeliveryDecision::Ignore,
        // 8.5.2.1.1, 8.5.2.2.1.
        (AddressMatch::Bare, Groupchat) => DeliveryDecision::Reject,
        (AddressMatch::Bare, Headline) if availability == AccountAvailability::NonNegative => {
            DeliveryDecision::All
        }
        (AddressMatch::Bare, Headline) => DeliveryDecision::Ignore,
        (AddressMatch::Bare, Normal | Chat) | (AddressMatch::NoMatch, Chat) => match availability {
            AccountAvailability::NonNegative => DeliveryDecision::All,
            AccountAvailability::Negative | AccountAvailability::None => DeliveryDecision::Offline,
        },
        // 8.5.3.2.1 allows both to ignore and to refuse it. It is refused, so that nothing is lost without an error.
        (AddressMatch::NoMatch, Normal | Groupchat) => DeliveryDecision::Reject,
        (AddressMatch::NoMatch, Headline) => DeliveryDecision::Ignore,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use MessageType::{Chat, Error, Groupchat, Headline, Normal};

    /// Table 1, row by row. The columns are normal, chat, groupchat, headline and error. The last one is from the
    /// text before the table. `S` means silently ignore, `E` error, `O` offline, `D` deliver to the resource, `M`
    /// deliver to all resources that accept messages. All of those count as the most available, whether one or more.
    /// So chat is not the table's `A`, for which clients would have to opt in. An account that does not exist is
    /// handled before this.
    const TABLE: &[(&str, AddressMatch, AccountAvailability, &str)] = &[
        ("no active resources, bare", AddressMatch::Bare, AccountAvailability::None, "OOESS"),
        ("no active resources, full no match", AddressMatch::NoMatch, AccountAvailability::None, "EOESS"),
        ("only connected, full match (8.5.3.1)", AddressMatch::Match, AccountAvailability::None, "DDDDD"),
        ("only negative, bare", AddressMatch::Bare, AccountAvailability::Negative, "OOESS"),
        ("only negative, full match", AddressMatch::Match, AccountAvailability::Negative, "DDDDD"),
        ("only negative, full no match", AddressMatch::NoMatch, AccountAvailability::Negative, "EOESS"),
        ("non-negative, bare", AddressMatch::Bare, AccountAvailability::NonNegative, "MMEMS"),
        ("non-negative, full match", AddressMatch::Match, AccountAvailability::NonNegative, "DDDDD"),
        ("non-negative, full no match", AddressMatch::NoMatch, AccountAvailability::NonNegative, "EMESS"),
    ];

    #[test]
    fn table_1() {
        let mut rows = 0;
        for (row, addressed, available, expected) in TABLE {
            for (kind, code) in [Normal, Chat, Groupchat, Headline, Error].into_iter().zip(expected.chars()) {
                let given = match decide_delivery(kind, *addressed, *available) {
                    DeliveryDecision::All => 'M',
                    DeliveryDecision::Named => 'D',
                    DeliveryDecision::Offline => 'O',
                    DeliveryDecision::Reject => 'E',
                    DeliveryDecision::Ignore => 'S',
                };
                assert_eq!(given, code, "RFC 6121 8.5.4: {row}, {kind:?}");
                rows += 1;
            }
        }
        assert_eq!(rows, 45);
    }
}
