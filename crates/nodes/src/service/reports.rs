//! How the service stores what its nodes report: their entries in the list of nodes, and the rights of people.

use serde::{Deserialize, Serialize};
use stentor_entity_core::directory::DirectoryEntry;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{self, NodeUserRights};
use stentor_xmpp::Stanza;

/// How a node is listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeListing {
    /// The bare JID of its creator.
    pub by: Box<str>,
    pub title: Box<str>,
    /// True if everybody may see the node.
    pub is_public: bool,
    /// Only in records of earlier versions: true if the node's items have an expiry time.
    #[serde(default, skip_serializing)]
    pub expires: bool,
}

impl DirectoryEntry for NodeListing {
    fn is_public(&self) -> bool {
        self.is_public
    }
}

impl NodeListing {
    /// `None` if the stanza has no listing. `Some(None)` if the node was deleted.
    pub(super) fn from_stanza(stanza: &Stanza) -> Option<Option<Self>> {
        let nodes::NodeListingUpdate { by, title, is_public } =
            nodes::NodeListingUpdate::from_stanza(stanza)?;
        let title = title.unwrap_or_default();
        let is_public = is_public == Some(true);
        Some(by.map(|by| Self { by, title, is_public, expires: false }))
    }
}

/// A person's affiliation and subscriptions at a node, as they are stored.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RelationRecord {
    pub affiliation: Option<Box<str>>,
    pub subscriptions: Vec<(Box<str>, Box<str>)>,
}

impl From<&NodeUserRights> for RelationRecord {
    fn from(rights: &NodeUserRights) -> Self {
        let subscriptions = rights
            .subscriptions
            .iter()
            .map(|subscription| (subscription.jid.clone(), subscription.state.clone()));
        Self { affiliation: rights.affiliation.clone(), subscriptions: subscriptions.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_xmpp::{BareJid, MessageType};

    #[test]
    fn node_report_is_read_back() {
        let jid = |text| BareJid::parse(text).unwrap();
        let subscriptions =
            vec![nodes::NodeSubscriptionInfo { jid: "a@b/c".into(), state: "pending".into() }];
        let all = [
            NodeUserRights { jid: jid("a@b"), affiliation: Some("owner".into()), subscriptions },
            NodeUserRights { jid: jid("c@d"), affiliation: None, subscriptions: Vec::new() },
        ];
        let mut stanza = Stanza::message(MessageType::Normal);
        assert_eq!(
            (NodeListing::from_stanza(&stanza), nodes::NodeUserUpdates::from_stanza(&stanza)),
            (None, None)
        );
        stanza.push(&nodes::NodeUserUpdates { all: all.to_vec() }.to_element());
        stanza.push(
            &nodes::NodeListingUpdate {
                by: Some("a@b".into()),
                title: Some("Musings".into()),
                is_public: Some(true),
            }
            .to_element(),
        );
        let listed =
            NodeListing { by: "a@b".into(), title: "Musings".into(), is_public: true, expires: false };
        assert_eq!(
            (NodeListing::from_stanza(&stanza), nodes::NodeUserUpdates::from_stanza(&stanza).unwrap().all),
            (Some(Some(listed)), all.to_vec())
        );
        assert_eq!((all[0].has_relation(), all[1].has_relation()), (true, false));
    }
}
