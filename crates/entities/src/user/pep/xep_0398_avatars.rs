//! XEP-0398 User Avatar to vCard-Based Avatars Conversion, version 1.0.0: an account has one picture. It is stored in
//! nodes, as in XEP-0084. The vCard gets it when somebody asks for the vCard (XEP-0054). Presence has its hash
//! (XEP-0153), by which rooms and old clients find it.

use crate::stored;
use crate::user::User;
use crate::user::collection::STATE;
use crate::user::feature::{Decision, Feature};
use stentor_engine::Effects;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Stanza, ns};

/// The node with the pictures. The id of each is its hash.
pub(crate) const DATA: &str = "urn:xmpp:avatar:data";
/// The node with the metadata, which names the current picture.
pub(crate) const METADATA: &str = "urn:xmpp:avatar:metadata";
/// The name of the record of the picture's hash.
const AVATAR: &str = "avatar";

/// See the module.
pub(crate) const FEATURE: Feature = Feature {
    account_features: &["urn:xmpp:pep-vcard-conversion:0"],
    on_available: Some(name_avatar),
    on_item: &[(METADATA, note_avatar)],
    records: &[(AVATAR, |user, record| user.pep.avatar = read_avatar(record))],
    on_removed: |user, _, _| user.pep.avatar = None,
    ..Feature::named("XEP-0398", "User Avatar to vCard-Based Avatars Conversion", "1.0.0")
};

/// 4: adds the hash to presence, unless the client says that there is no picture.
fn name_avatar(user: &User, presence: &Stanza) -> Option<Decision> {
    let hash = user.pep.avatar.as_deref()?;
    let written = presence.child("x", ns::VCARD_UPDATE);
    let photo = written.as_ref().and_then(|x| x.child("photo", ns::VCARD_UPDATE));
    if photo.is_some_and(|photo| photo.text().trim().is_empty()) {
        return None;
    }
    let update = ElementBuilder::new("x", ns::VCARD_UPDATE).open("photo", ns::VCARD_UPDATE).text(hash);
    Some(Decision::Add(update.build()))
}

/// Remembers the hash of another picture, or that there is none. People who see the user's presence get it by
/// presence.
fn note_avatar(user: &mut User, metadata: Option<&Element>, effects: &mut Effects) {
    // 3.1: only a picture that is stored here counts, not one at another address.
    let infos = metadata.into_iter().flat_map(Element::children);
    let mut here = infos.filter(|info| info.name() == "info" && info.attribute("url").is_none());
    let is_hash = |id: &&str| id.len() == 40 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    let hash: Option<Box<str>> = here.find_map(|info| info.attribute("id")).filter(is_hash).map(Into::into);
    if user.pep.avatar == hash {
        return;
    }
    match &hash {
        Some(hash) => effects.put(STATE, AVATAR, serde_json::json!({ "v": 1, "hash": hash }).to_string()),
        None => effects.delete(STATE, AVATAR),
    }
    user.pep.avatar = hash;
    user.show_again(effects);
}

/// Reads what [`note_avatar`] stored.
fn read_avatar(record: &[u8]) -> Option<Box<str>> {
    let record: serde_json::Value = stored::read(record)?;
    Some(record.get("hash")?.as_str()?.into())
}

impl User {
    /// Sends the presence of each available client again, with the current hash.
    fn show_again(&mut self, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            let Some(resource) = self.resources.get(index) else { break };
            let Some(mut stanza) = resource.presence.as_ref().map(|presence| presence.stanza.clone()) else {
                continue;
            };
            stanza.remove(|child| child.is("x", ns::VCARD_UPDATE));
            if self.pep.avatar.is_none() {
                let none = ElementBuilder::new("x", ns::VCARD_UPDATE).open("photo", ns::VCARD_UPDATE);
                stanza.push(&none.build());
            }
            self.add_decided(&mut stanza);
            if let Some(resource) = self.resources.get_mut(index) {
                if let Some(presence) = &mut resource.presence {
                    presence.stanza = stanza.clone();
                }
                resource.show(effects);
            }
            self.broadcast(&stanza, effects);
        }
    }
}
