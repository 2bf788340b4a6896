//! The export and the import of a room's subscribers. An imported subscription begins at the end of the room's log.

use super::changes::ChangeNotice;
use super::room::RoomMucSubView;
use crate::room::SubscriberRecord;
use stentor_engine::{LogId, StoredRecord};
use stentor_entity_core::protocol::subscriptions::{ResumeSubscription, SubscriptionGap};
use stentor_entity_core::room_model::SUBSCRIBER_PREFIX;
use stentor_entity_core::stanza::mucsub;
use stentor_entity_core::state::stored;
use stentor_entity_core::transfer::{ImportResult, invalid_address};
use stentor_transfer::TransferRecord;
use stentor_xmpp::{BareJid, Jid};

/// The transfer records for a record of the room. `None` if it is a subscriber's, and cannot be read.
pub(super) fn export(record: &StoredRecord) -> Option<Vec<(u64, TransferRecord)>> {
    if !record.key.starts_with(SUBSCRIBER_PREFIX) {
        return Some(Vec::new());
    }
    let SubscriberRecord { person, nick, nodes, .. } = stored::decode(&record.value)?;
    let nodes = mucsub::node_names(nodes).map(str::to_owned).collect();
    Some(vec![(0, TransferRecord::RoomSubscriber { jid: person, nick, nodes })])
}

impl RoomMucSubView<'_> {
    /// Stores an imported subscriber. The affiliations were imported before.
    pub(super) fn import_subscriber(&mut self, jid: &str, nick: &str, nodes: &[String]) -> ImportResult {
        let user = Jid::parse(jid).map_err(invalid_address)?.into_bare();
        let address = self.jid().with_resource(nick).map_err(|_| "the nickname is invalid")?;
        self.check_subscriber(&user).map_err(|error| error.text.unwrap_or_default())?;
        if self.check_access(&user).is_err() {
            return Err("the user is banned, or is not a member of this members-only room".to_owned());
        }
        if self.is_nick_taken(address.resource(), &user) {
            return Err("the nickname is already in use".to_owned());
        }
        let nodes = mucsub::nodes_by_name(nodes.iter().map(String::as_str));
        self.store_subscriber(&user, address.resource().to_owned(), nodes);
        Ok(())
    }

    /// Subscribes an imported subscriber whose account has come only now, unless the room has changed so that it cannot.
    pub(super) fn resume_imported_subscription(&mut self, user: &BareJid, dormant: &ResumeSubscription) {
        let is_due =
            self.is_imported() && self.lifecycle().exists() && self.members().subscriber(user).is_none();
        if is_due && self.import_subscriber(user.as_str(), &dormant.nick, &dormant.nodes).is_ok() {
            self.send_subscription(user, None, ChangeNotice::None);
        }
    }

    /// Makes the messages after `after` a gap in each subscription, because the old server has delivered them. That is
    /// part of the write that stores them, so neither a crash nor a new message comes between.
    pub(super) fn skip_imported_messages(&mut self, after: LogId) {
        let last = self.last_message();
        for user in self.members().subscribed() {
            let Some(sent) = self.members().subscriber(&user).map(|subscriber| subscriber.sent) else {
                continue;
            };
            if !self.can_update_subscription(&user) {
                continue;
            }
            let Some(mut subscription) = self.subscription_since(last, &user) else { continue };
            subscription.gaps.push(SubscriptionGap { after: after.0, last: last.0, is_pause: true });
            self.post_subscription(&user, &subscription, None, ChangeNotice::None);
            // The next batch must not take this message for a subscription that the account has yet to accept.
            self.record_sent(&user, sent);
        }
    }

    /// Sends the imported subscriptions to their accounts, now that the room's log is complete.
    pub(super) fn send_imported_subscriptions(&mut self) {
        if !self.members().has_subscribers() {
            return;
        }
        for user in self.members().subscribed() {
            self.send_subscription(&user, None, ChangeNotice::None);
        }
        // Members who had unsubscribed stay unsubscribed.
        self.progress.has_members = self.config().subscribes_members;
        self.put_progress();
    }
}
