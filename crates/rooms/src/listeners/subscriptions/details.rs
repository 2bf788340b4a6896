//! Tells the accounts of subscribers the room's name, and whether it is closed. They store that with the subscription,
//! so a page of their chats reads nothing more for it.

use super::room::{DETAILS_TIMER, RoomMucSubView};
use stentor_engine::EntityKey;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::subscriptions::RoomDetails;

/// Milliseconds until a room whose outbox is full tries again.
const RETRY_DELAY: u64 = 5_000;

impl RoomMucSubView<'_> {
    /// Sends the current details to each subscriber's account. While the outbox is full, all changes wait as one.
    pub(super) fn send_details(&mut self) {
        let must_wait = self.delivery().outbox_entries().nth(self.hosts().limits.outbox_max).is_some();
        if must_wait != self.progress.has_unsent_details {
            self.progress.has_unsent_details = must_wait;
            if self.lifecycle().exists() {
                self.put_progress();
            }
        }
        if must_wait {
            self.out.ensure_timer(RETRY_DELAY, DETAILS_TIMER);
            self.out.stay_loaded_for(DETAILS_TIMER);
            return;
        }
        let details = RoomDetails::from(self.config());
        let room = self.jid().clone();
        let subscribers = self.members().subscribed().into_iter();
        self.post(subscribers.map(|user| (EntityKey::User(user.clone()), details.to_message(&room, &user))));
    }
}
