//! The commands of `ejabberdctl`, `mod_http_api` and `prosodyctl`, so that an error can name their equivalents.
//! `docs/migrate.md` has the same table.

use crate::{OPERATIONS, OperationEntry};

/// The names that other servers have for a task, and the operation that does it here.
const EQUIVALENTS: &[(&[&str], &str)] = &[
    (&["register", "adduser"], "user.add"),
    (&["unregister", "deluser"], "user.remove"),
    (&["change_password", "passwd"], "user.passwd"),
    (&["registered_users"], "user.list"),
    (&["check_account", "get_last"], "user.show"),
    (&["ban_account"], "user.disable"),
    (&["unban_account"], "user.enable"),
    (&["connected_users", "connected_users_info", "user_resources", "get_presence"], "session.list"),
    (&["kick_user", "kick_session"], "session.kick"),
    (&["get_roster"], "contact.list"),
    (&["add_rosteritem"], "contact.add"),
    (&["delete_rosteritem"], "contact.remove"),
    (&["get_vcard"], "profile.show"),
    (&["set_vcard", "set_nickname"], "profile.change"),
    (&["srg_create"], "group.create"),
    (&["srg_user_add"], "group.add"),
    (&["srg_user_del"], "group.remove"),
    (&["muc_online_rooms"], "room.list"),
    (&["create_room", "create_room_with_opts"], "room.create"),
    (&["destroy_room"], "room.destroy"),
    (&["get_room_options", "get_room_affiliations", "get_room_occupants"], "room.show"),
    (&["change_room_option"], "room.config"),
    (&["set_room_affiliation"], "room.affiliate"),
    (&["subscribe_room"], "room.subscribe"),
    (&["unsubscribe_room"], "room.unsubscribe"),
    (&["send_message"], "message.send"),
    (&["send_stanza"], "stanza.send"),
    (&["registered_vhosts"], "domain.list"),
    (&["list_cluster"], "cluster.members"),
    (&["reload_config"], "reload"),
    (&["stats"], "status"),
];

/// The operation that does what another server's command with this name does. `ejabberdctl` also accepts hyphens.
pub fn equivalent(name: &str) -> Option<&'static OperationEntry> {
    let name = name.replace('-', "_");
    let (_, operation) = EQUIVALENTS.iter().find(|(names, _)| names.contains(&name.as_str()))?;
    OPERATIONS.iter().find(|entry| entry.metadata.name == *operation)
}

/// The end of an error message, if a name or the last part of a path is another server's command. Otherwise empty.
pub(crate) fn advice(path: &str) -> String {
    let entry = path.rsplit('/').next().and_then(equivalent).filter(|entry| !entry.metadata.is_local);
    entry.map_or_else(String::new, |entry| {
        format!(". Its equivalent here is the operation {}", entry.metadata.name)
    })
}
