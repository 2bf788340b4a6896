//! Push notifications: the store `cloud_notify`, and the members whom a room reaches during absence. Snikket and Siskin
//! do not notice a move, and ask for neither again.

use super::stanzas::to_xml;
use crate::collector::ImportCollector;
use crate::error::Result;
use crate::lua::LuaValue;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use stentor_transfer::{TransferOwner, TransferRecord};

/// The size of an encrypted notification. Prosody does not store the one that the app has named.
const ENCRYPTED_BYTES_MAX: usize = 3_000;

/// Imports push registrations, and collects the subscribers of rooms.
#[derive(Default)]
pub(super) struct PushImporter {
    /// The accounts that have a registration with a key.
    accounts_with_key: BTreeSet<String>,
    members: Vec<RegisteredRoomMember>,
}

/// A person who has reserved a nickname in a room, and has not declined its messages during absence.
struct RegisteredRoomMember {
    room: TransferOwner,
    jid: String,
    nick: String,
    /// True if the person has asked for these messages.
    has_asked: bool,
}

/// The key of a registration, if it has a usable one.
fn key(push: &LuaValue) -> Option<[u8; 16]> {
    let encryption = push.get("encryption");
    if encryption.get("algorithm").text() != Some("aes-128-gcm") {
        return None;
    }
    STANDARD.decode(encryption.get("key_base64").text()?.trim()).ok()?.try_into().ok()
}

/// Tigase's extensions of a registration, as an export has them. Prosody sends calls and the priority to each app.
fn extensions(push: &LuaValue, key: [u8; 16]) -> String {
    let mut rooms = Map::new();
    let mut muted_rooms = BTreeSet::new();
    for (room, rule) in push.get("groupchat_rules").named() {
        match rule.get("when").text() {
            Some("never") => {
                muted_rooms.insert(room);
            }
            Some("mentioned") => {
                rooms.insert(room, rule.get("nick").text().unwrap_or_default().into());
            }
            _ => {
                rooms.insert(room, Value::Null);
            }
        }
    }
    let muted: BTreeSet<String> = push.get("muted_jids").named().map(|(jid, _)| jid).collect();
    let extensions = json!({
        "encryption": { "key": key, "size_max": ENCRYPTED_BYTES_MAX },
        "wants_priority": true,
        "wants_calls": true,
        "ignores_unknown": push.get("filter_unknown").is_true(),
        "muted": muted,
        "rooms": push.get("groupchat_rules").is_true().then_some(rooms),
        "muted_rooms": muted_rooms,
    });
    extensions.to_string()
}

impl PushImporter {
    /// Imports the value of an account in `cloud_notify`.
    pub(super) fn add_registrations(
        &mut self,
        jid: &str,
        all: &LuaValue,
        collector: &ImportCollector<'_>,
    ) -> Result {
        let account = &TransferOwner::Account(jid.to_owned());
        for (_, push) in all.named() {
            let key = key(push);
            if key.is_some() {
                self.accounts_with_key.insert(jid.to_owned());
            } else if push.get("encryption").is_true() {
                collector
                    .report_omitted(account, "keys of push registrations: it is no key of aes-128-gcm")?;
            }
            let text = |name| push.get(name).text().map(str::to_owned);
            let registration = TransferRecord::Push {
                service: text("jid").unwrap_or_default(),
                node: text("node").unwrap_or_default(),
                resource: text("resource"),
                options: to_xml(push.get("options"), false),
                tigase: key.map(|key| extensions(push, key)),
            };
            collector.add(account, registration)?;
        }
        Ok(())
    }

    /// Notes a person who is affiliated with a room. `about` is the data of that affiliation.
    pub(super) fn add_member(&mut self, room: &TransferOwner, jid: &str, about: &LuaValue) {
        let Some(nick) = about.get("reserved_nickname").text() else { return };
        let choice = about.get("offline_delivery");
        if !matches!(choice, LuaValue::Boolean(false)) {
            self.members.push(RegisteredRoomMember {
                room: room.clone(),
                jid: jid.to_owned(),
                nick: nick.to_owned(),
                has_asked: choice.is_true(),
            });
        }
    }

    /// Adds the subscribers. Snikket's server reaches absent members by default, and then stores no choice. So those
    /// are subscribed too whose app depends on it, which its key shows.
    pub(super) fn finish(self, collector: &ImportCollector<'_>) -> Result {
        for RegisteredRoomMember { room, jid, nick, has_asked } in self.members {
            if has_asked || self.accounts_with_key.contains(&jid) {
                let nodes = vec!["urn:xmpp:mucsub:nodes:messages".to_owned()];
                collector.add(&room, TransferRecord::RoomSubscriber { jid, nick, nodes })?;
            }
        }
        Ok(())
    }
}
