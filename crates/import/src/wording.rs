//! The report's words for people. Kinds and reasons are keys of the JSON report, so they keep their released text, and
//! only the printed report has better words.

/// The reason for data whose room or node has no settings in the source.
pub(crate) const WITHOUT_SETTINGS: &str =
    "the messages or items of a room or node that does not exist any more";
/// The reason for a group whose members see people that no group shows here.
pub(crate) const BECOME_CONTACTS: &str =
    "groups: those whom it shows from another group or domain become ordinary contacts";

/// A kind or a reason in the words of the manual, with the action that it needs.
pub fn for_people(key: &str) -> String {
    match (key, key.strip_prefix("waiting message")) {
        (WITHOUT_SETTINGS, _) => {
            "the messages or items of a room or node that is temporary, or was deleted. To keep \
                                  a temporary room, make it persistent on the old server"
                .to_owned()
        }
        (BECOME_CONTACTS, _) => format!(
            "{key}. Later members do not get these contacts, unless you put both sides into one group"
        ),
        (_, Some(rest)) => format!("offline message{rest}"),
        (_, None) => key.to_owned(),
    }
}
