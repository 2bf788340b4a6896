//! XEP-0398 User Avatar to vCard-Based Avatars Conversion, version 1.0.0: an account has one picture. It is stored in
//! nodes, as in XEP-0084. The vCard gets it when somebody asks for the vCard (XEP-0054). Presence has its hash
//! (XEP-0153), by which rooms and old clients find it.

use super::PepView;
use crate::user::ProtocolFeature;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::account_model::profile::AVATAR_RECORD;
use stentor_entity_core::state::stored;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Stanza, ns};

/// The node with the metadata, which names the current picture.
pub(crate) const METADATA_NODE: &str = "urn:xmpp:avatar:metadata";

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    account_features: &["urn:xmpp:pep-vcard-conversion:0"],
    namespaces: &[ns::PUBSUB],
    ..ProtocolFeature::named("XEP-0398", "User Avatar to vCard-Based Avatars Conversion", "1.0.0")
};

/// 4: true if a client's presence says that there is no picture. Then it gets no hash.
pub(super) fn has_no_avatar(presence: &Stanza) -> bool {
    let written = presence.child("x", ns::VCARD_UPDATE);
    let photo = written.as_ref().and_then(|x| x.child("photo", ns::VCARD_UPDATE));
    photo.is_some_and(|photo| photo.text().trim().is_empty())
}

/// Puts the hash into presence. An empty one says that there is no picture.
pub(super) fn add_avatar_hash(hash: &str, presence: &mut Stanza) {
    presence.remove(|child| child.is("x", ns::VCARD_UPDATE));
    presence
        .push(&ElementBuilder::new("x", ns::VCARD_UPDATE).open("photo", ns::VCARD_UPDATE).text(hash).build());
}

/// Remembers the hash of another picture, or that there is none. People who see the user's presence get it by
/// presence.
pub(super) fn record_avatar(account: &mut PepView<'_>, metadata: Option<&Element>) {
    // 3.1: only a picture that is stored here counts, not one at another address.
    let infos = metadata.into_iter().flat_map(Element::children);
    let mut here = infos.filter(|info| info.name() == "info" && info.attribute("url").is_none());
    let is_hash = |id: &&str| id.len() == 40 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    let hash: Option<Box<str>> = here.find_map(|info| info.attribute("id")).filter(is_hash).map(Into::into);
    if account.avatar == hash {
        return;
    }
    match &hash {
        Some(hash) => {
            account.out.put(STATE, AVATAR_RECORD, serde_json::json!({ "v": 1, "hash": hash }).to_string())
        }
        None => account.out.delete(STATE, AVATAR_RECORD),
    }
    account.avatar.clone_from(&hash);
    account.change_presence(|presence| add_avatar_hash(hash.as_deref().unwrap_or_default(), presence));
}

/// Parses the record that [`record_avatar`] stored.
pub(super) fn read_avatar(record: &[u8]) -> Option<Box<str>> {
    let record: serde_json::Value = stored::decode(record)?;
    Some(record.get("hash")?.as_str()?.into())
}
