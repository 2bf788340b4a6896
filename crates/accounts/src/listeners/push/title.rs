//! The title of a notification: the name of its sender, or the nickname and the name of the room.

use super::PushView;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::profile::{public_name, public_name_queries, single_line};
use stentor_entity_core::node_model::item;
use stentor_entity_core::room_model::{config_query, parse_config};
use stentor_xmpp::{Jid, ns};

impl PushView<'_> {
    fn is_room(&self, sender: &Jid) -> bool {
        sender.resource().is_some() || self.hosts().is_room_service(sender.domain())
    }

    fn roster_name(&self, sender: &Jid) -> Option<String> {
        single_line(self.roster().get(&sender.to_bare())?.shown_name()?)
    }

    /// The store queries whose results [`Self::title`] needs.
    pub(super) fn title_queries(&self, sender: &Jid) -> Vec<StoreQuery> {
        if self.is_room(sender) {
            let mut queries = vec![item::query(ns::BOOKMARKS, sender.bare())];
            if self.hosts().is_room_service(sender.domain()) {
                queries.push(config_query(sender.to_bare()));
            }
            return queries;
        }
        if sender.domain() != self.jid().domain() || self.roster_name(sender).is_some() {
            return Vec::new();
        }
        let for_sender = |query| StoreQuery::ForOwner(EntityKey::User(sender.to_bare()), Box::new(query));
        public_name_queries().map(for_sender).into()
    }

    /// The title for this sender. A contact has the name that the roster gives it. Another account of the same host has
    /// the name in its public vCard. `None` if the sender has no name.
    pub(super) fn title(&self, sender: &Jid, results: &[QueryResult]) -> Option<String> {
        if !self.is_room(sender) {
            return self.roster_name(sender).or_else(|| public_name(results));
        }
        let in_bookmark = || single_line(item::parse_item(results.first())?.payload()?.attribute("name")?);
        let configured = parse_config(results.get(1)).and_then(|config| single_line(&config.name));
        let room = configured.or_else(in_bookmark).or_else(|| single_line(sender.local()?))?;
        Some(match sender.resource().and_then(single_line) {
            Some(nickname) => format!("{nickname} @ {room}"),
            None => room,
        })
    }
}
