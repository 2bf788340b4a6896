//! The JavaScript modules of the chat's page, which are built into the server.

/// Pairs each path with the content of its file.
macro_rules! with_contents {
    ($($path:literal,)*) => { &[$(($path, include_str!($path)),)*] };
}

/// The modules, by their paths below `/chat/`.
const SCRIPTS: &[(&str, &str)] = with_contents![
    "start.js",
    "shared/converse.js",
    "shared/settings.js",
    "shared/storage.js",
    "shared/stream.js",
    "repairs/account-link.js",
    "repairs/address-spaces.js",
    "repairs/announcements.js",
    "repairs/archive-gaps.js",
    "repairs/archive-start.js",
    "repairs/bookmark-events.js",
    "repairs/changed-names.js",
    "repairs/decrypted-texts.js",
    "repairs/delivery-errors.js",
    "repairs/device-login.js",
    "repairs/disabled-account.js",
    "repairs/display-names.js",
    "repairs/domain-heading.js",
    "repairs/early-stanzas.js",
    "repairs/ended-login.js",
    "repairs/former-contacts.js",
    "repairs/inbox.js",
    "repairs/interrupted-discovery.js",
    "repairs/invitation-text.js",
    "repairs/key-zero.js",
    "repairs/late-files.js",
    "repairs/localhost-files.js",
    "repairs/login-errors.js",
    "repairs/logout.js",
    "repairs/open-invitations.js",
    "repairs/outbox.js",
    "repairs/own-copies.js",
    "repairs/pending-requests.js",
    "repairs/private-rooms.js",
    "repairs/push-handlers.js",
    "repairs/reconnection.js",
    "repairs/refilled-form.js",
    "repairs/resumption.js",
    "repairs/room-drafts.js",
    "repairs/room-rejoin.js",
    "repairs/room-removal.js",
    "repairs/room-search.js",
    "repairs/server-contact.js",
    "repairs/single-chats.js",
    "repairs/single-members.js",
    "repairs/stale-lists.js",
    "repairs/stanzas-during-login.js",
    "repairs/upload-errors.js",
];

/// The module with this path below `/chat/`.
pub(super) fn find(path: &str) -> Option<&'static str> {
    SCRIPTS.iter().find(|(known, _)| *known == path).map(|(_, script)| *script)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_imported_module_is_served() {
        for (path, script) in SCRIPTS {
            let imports = script.lines().filter(|line| line.starts_with("import "));
            for import in imports.filter_map(|line| line.split('"').nth(1)) {
                let imported = match (import.strip_prefix("./"), path.split_once('/')) {
                    (Some(name), Some((folder, _))) => format!("{folder}/{name}"),
                    _ => import.trim_start_matches(['.', '/']).to_owned(),
                };
                let is_converse = imported.ends_with(".min.js");
                assert!(is_converse || find(&imported).is_some(), "{path} imports {import}");
            }
        }
    }
}
