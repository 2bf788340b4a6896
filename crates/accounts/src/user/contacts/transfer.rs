//! The import and export of contacts and subscription requests. The other side is not notified: it has the same state.

use super::rfc_6121_subscription::RosterSubscription;
use super::roster::RosterItem;
use crate::user::User;
use stentor_engine::{Effects, Now, StoredRecord};
use stentor_entity_core::protocol;
use stentor_entity_core::transfer::{ImportResult, invalid_address, stanza_text};
use stentor_transfer::{TransferRecord, TransferRosterItem};
use stentor_xmpp::{BareJid, PresenceType, Stanza, StanzaKind};

/// The contact and the request in a record of the roster. Groups are exported by themselves.
pub(crate) fn exported_contact(record: &StoredRecord) -> Option<Vec<(u64, TransferRecord)>> {
    let item = RosterItem::parse(&record.key, &record.value)?.without_shares();
    let contact = TransferRosterItem {
        name: item.shown_name().map(Into::into),
        groups: item.extras.groups.iter().map(ToString::to_string).collect(),
        asks: item.subscription.asks(),
        is_approved: item.subscription.approved,
        ..TransferRosterItem::new(&record.key, item.subscription.attribute())
    };
    let request = item
        .pending_request()
        .map(|xml| TransferRecord::Request { jid: contact.jid.clone(), xml: xml.into() });
    let records = item.is_visible().then_some(TransferRecord::Contact(contact)).into_iter().chain(request);
    Some(records.map(|record| (0, record)).collect())
}

impl User {
    /// Removes all contacts and requests. The entries from shared groups stay.
    pub(crate) fn clear_contacts(&mut self, now: Now, effects: &mut Effects) {
        for item in Vec::from_iter(self.roster.iter().map(RosterItem::cleared)) {
            self.replace_silently(now, item, effects);
        }
    }

    /// Stores an imported contact.
    pub(crate) fn import_contact(
        &mut self,
        now: Now,
        contact: &TransferRosterItem,
        effects: &mut Effects,
    ) -> ImportResult {
        let mut item = RosterItem::new(BareJid::parse(&contact.jid).map_err(invalid_address)?);
        if item.jid == self.jid {
            return Err("an account cannot be its own contact".to_owned());
        }
        let subscription =
            RosterSubscription::from_stored(contact.subscription(), contact.asks, contact.is_approved, false);
        item.subscription = subscription.unwrap_or_default();
        item.is_listed = true;
        item.chosen_name = contact.name.as_deref().filter(|name| !name.is_empty()).map(Into::into);
        item.set_groups(
            contact.groups.iter().filter(|group| !group.is_empty()).map(|group| (**group).into()).collect(),
        );
        self.change_item(now, item, false, effects);
        Ok(())
    }

    /// Stores an imported request. Contacts are imported before requests.
    pub(crate) fn import_request(
        &mut self,
        now: Now,
        jid: &str,
        xml: &str,
        effects: &mut Effects,
    ) -> ImportResult {
        let jid = BareJid::parse(jid).map_err(invalid_address)?;
        let is_request = |stanza: &Stanza| {
            stanza.kind() == StanzaKind::Presence && stanza.presence_type() == PresenceType::Subscribe
        };
        let request = Stanza::parse(xml).ok().filter(is_request);
        let mut request = request.unwrap_or_else(|| Stanza::presence(PresenceType::Subscribe));
        // This only fails for an iq.
        let _ = protocol::strip(&mut request);
        request.set_from(Some(jid.to_jid()));
        request.set_to(Some(self.jid.to_jid()));
        let mut item = self.roster.get(&jid).cloned().unwrap_or_else(|| RosterItem::new(jid));
        let before = item.subscription;
        if before.state.is_from() {
            return Err("its sender is already subscribed".to_owned());
        }
        item.subscription =
            RosterSubscription::from_stored(before.attribute(), before.asks(), before.approved, true)
                .unwrap_or(before);
        item.set_request(Some(stanza_text(&request).into()));
        self.change_item(now, item, false, effects);
        Ok(())
    }
}
