//! The vocabulary of the command line. Things are created, changed and deleted. Entries of a list are added and removed.

/// The operations whose command has other words than their name.
pub(super) const RENAMED: &[(&str, &str)] = &[
    ("admin.grant", "admin.add"),
    ("admin.revoke", "admin.remove"),
    ("client.list", "device.list"),
    ("client.remove", "device.remove"),
    ("domain.add", "domain.create"),
    ("domain.remove", "domain.delete"),
    ("invitation.revoke", "invitation.delete"),
    ("invite", "invitation.create"),
    ("room.config", "room.change"),
    ("room.destroy", "room.delete"),
    ("room.set-defaults", "room.change-defaults"),
    ("token.revoke", "token.delete"),
    ("user.add", "user.create"),
    ("user.remove", "user.delete"),
];

/// The words of an operation's command, separated by dots.
pub(super) fn command_path(operation: &str) -> &str {
    RENAMED.iter().find(|(name, _)| *name == operation).map_or(operation, |(_, path)| path)
}

/// The command of an operation, such as `user create` for `user.add`.
pub fn command_name(operation: &str) -> String {
    command_path(operation).replace('.', " ")
}

/// Each is in the help of its command, and in that of the command's group.
pub const EXAMPLES: &[&str] = &[
    "admin add juliet@example.org --role moderate --domain example.org",
    "announce 'The server restarts at 18:00' --online",
    "archive search juliet@example.org balcony",
    "audit --about juliet@example.org --operation user",
    "block add juliet@example.org spam.example",
    "certificate add example.org fullchain.pem privkey.pem",
    "contact add juliet@example.org nurse@example.org --name Nurse",
    "device list juliet@example.org",
    "domain create example.net",
    "domain delete example.net --wait",
    "file list juliet@example.org",
    "group add sales@example.org nurse@example.org",
    "group create sales@example.org juliet@example.org romeo@example.org --name Sales --room",
    "group list --domain example.org",
    "group move-all --from 5a@example.org --to 6a@example.org",
    "invitation create --domain example.org --name mercutio",
    "ldap sync example.org --dry-run",
    "node create juliet@example.org weather max_items=100",
    "profile change juliet@example.org --name 'Juliet Capulet'",
    "report dismiss --about pills@spam.example",
    "room change lounge@rooms.example.org membersonly=1 publicroom=0",
    "room create lounge@rooms.example.org --owner juliet@example.org",
    "room set order-17@rooms.example.org --member romeo@example.org=Romeo",
    "s2s check example.net",
    "session kick juliet@example.org/phone",
    "sheet import people.csv --disable-missing",
    "space files --limit 10",
    "token create backend --role administer",
    "trace juliet@example.org romeo@example.org",
    "user ban pills@spam.example --since 2h --dry-run",
    "user ban-many bot1@example.org bot2@example.org --reason Spam",
    "user bulk staff.csv --dry-run",
    "user create juliet@example.org",
    "user list --domain example.org",
    "user mute tybalt@example.org 2h --room lounge@rooms.example.org",
    "user onboard 'Anna Müller' --group sales@example.org",
    "user reset juliet@example.org",
    "user select --created-since 2h",
    "webhook test backend",
    "welcome change 'Welcome! Ask your questions in help@rooms.example.org'",
];
