//! The bookmarks of groups' rooms in the list of XEP-0048. The server adds them, and no client has filled them in.
//!
//! - Psi+, poezio and Profanity read the list only when they log in, and later save it whole. So a list that lacks such a
//!   room removes it only if its client has known the room. A notification proves nothing: poezio asks for them, and
//!   ignores them.
//! - Psi+ does not join a room without a nickname, so the list has the username there. That is not stored, because current
//!   apps would prefer it to the nickname in the profile (XEP-0402 2).

use super::PepView;
use crate::user::IqRequest;
use std::collections::BTreeSet;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::ns::OLD_BOOKMARKS;

/// This and a room's address is a property of each client that was connected when the server bookmarked the room, and has
/// neither read nor saved a list with it.
const UNSEEN_PROPERTY_PREFIX: &str = "unseen bookmark ";

/// The nickname that the list has for the rooms of an account's groups, unless the user has chosen one.
#[derive(Default)]
pub(super) struct DefaultNickname {
    username: String,
    rooms: BTreeSet<String>,
}

impl DefaultNickname {
    /// A `<conference/>` of the list as clients get it.
    pub(super) fn add_to(&self, room: Element) -> Element {
        if self.applies_to(room.root()) && nickname(room.root()).is_none() {
            return with_nickname(room.root(), Some(&self.username));
        }
        room
    }

    /// A `<conference/>` that a client has saved, without the nickname if that only repeats [`Self::add_to`]. `stored` is
    /// the room's bookmark so far.
    pub(super) fn remove_from(&self, room: ElementRef<'_>, stored: Option<&Element>) -> Element {
        let was_added =
            self.applies_to(room) && stored.is_some_and(|stored| nickname(stored.root()).is_none());
        if was_added && nickname(room).as_ref() == Some(&self.username) {
            return with_nickname(room, None);
        }
        room.to_element()
    }

    fn applies_to(&self, room: ElementRef<'_>) -> bool {
        room.attribute("jid").is_some_and(|address| self.rooms.contains(address))
    }
}

/// The nickname in a bookmark of either form. `None` if it is missing or empty.
fn nickname(bookmark: ElementRef<'_>) -> Option<String> {
    Some(bookmark.child("nick", bookmark.namespace())?.text()).filter(|nick| !nick.is_empty())
}

/// A copy of a `<conference/>` of the list with this nickname.
fn with_nickname(room: ElementRef<'_>, nick: Option<&str>) -> Element {
    let mut copy = ElementBuilder::new("conference", OLD_BOOKMARKS);
    for attribute in room.attributes().filter(|attribute| attribute.namespace.is_empty()) {
        copy = copy.attr(attribute.name, attribute.value);
    }
    if let Some(nick) = nick {
        copy = copy.open("nick", OLD_BOOKMARKS).text(nick).close();
    }
    room.children().filter(|child| child.name() != "nick").fold(copy, ElementBuilder::child).build()
}

fn unseen_property(room: &str) -> String {
    format!("{UNSEEN_PROPERTY_PREFIX}{room}")
}

impl PepView<'_> {
    pub(super) fn default_nickname(&self) -> DefaultNickname {
        let memberships = self.all_listeners().group_memberships().all().values();
        let mut rooms: BTreeSet<String> = memberships.filter_map(|group| group.room.clone()).collect();
        // Clients are notified of a new bookmark before its membership is stored.
        for (name, _) in self.clients().iter().flat_map(|client| client.properties.iter()) {
            rooms.extend(name.strip_prefix(UNSEEN_PROPERTY_PREFIX).map(str::to_owned));
        }
        DefaultNickname { username: self.jid().local().unwrap_or_default().to_owned(), rooms }
    }

    /// Records at all clients that the server has added the bookmark of this room, or has removed it.
    pub(super) fn set_bookmark_unseen(&mut self, room: &str, is_unseen: bool) {
        for client in 0..self.clients().len() {
            self.set_unseen_by(client, room, is_unseen);
        }
    }

    /// Records that the sender of a request knows the rooms in this list.
    pub(super) fn mark_bookmarks_seen(&mut self, request: &IqRequest<'_>, list: &Element) {
        let Some(client) = request.origin.client() else { return };
        for room in list.children().filter_map(|room| room.attribute("jid")) {
            self.set_unseen_by(client, room, false);
        }
    }

    /// True if the server has bookmarked this room, and the sender of a request does not know that.
    pub(super) fn is_bookmark_unseen(&self, request: &IqRequest<'_>, room: &str) -> bool {
        let client = request.origin.client().and_then(|client| self.clients().get(client));
        client.is_some_and(|client| client.properties.get(&unseen_property(room)).is_some())
    }

    fn set_unseen_by(&mut self, client: usize, room: &str, is_unseen: bool) {
        let name = unseen_property(room);
        self.update_client(client, |properties, _| {
            let was_unseen = properties.get(&name).is_some();
            properties.set(&name, is_unseen.then_some(""));
            was_unseen != is_unseen
        });
    }
}
