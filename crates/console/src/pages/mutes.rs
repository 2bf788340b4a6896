//! The buttons, the table and the forms for mutes, which the pages of accounts, rooms and reports share.

use stentor_admin::operations::people::mutes::{MuteUser, UnmuteUser};
use stentor_admin::operations::shared::mutes::MuteEntry;
use stentor_admin::{Operation, OperationResult};

use super::rooms;
use crate::people;
use crate::request::{ConsoleRequest, FormValues};
use crate::selection::CHOSEN_FIELD;
use crate::view::{PageLink, PropertyCard, TableCard, TableCell};

/// The duration that the form suggests.
const SUGGESTED_DURATION: &str = "1d";

/// The button that mutes a person in a room, or with an empty `room` everywhere.
pub(crate) fn mute_action(request: &ConsoleRequest, label: &str, jid: &str, room: &str) -> Option<PageLink> {
    let values = [("jid", jid), ("room", room), ("until", SUGGESTED_DURATION), (CHOSEN_FIELD, "yes")];
    request.action(label, &MuteUser::METADATA, &values)
}

/// The button that lifts a mute.
pub(crate) fn lift_action(request: &ConsoleRequest, mute: &MuteEntry) -> Option<PageLink> {
    let room = mute.room.as_deref().unwrap_or_default();
    let values = [("jid", mute.jid.as_str()), ("room", room), (CHOSEN_FIELD, "yes")];
    request.action("Lift the mute", &UnmuteUser::METADATA, &values)
}

fn person(jid: &str) -> TableCell {
    TableCell::text(jid).with_account(jid)
}

fn place(room: &str) -> TableCell {
    if room.is_empty() { TableCell::text("Everywhere") } else { rooms::link(room) }
}

/// The table of mutes. That on a room's page needs no column for the place.
pub(crate) fn table(request: &ConsoleRequest, mutes: &[MuteEntry], is_of_room: bool) -> TableCard {
    let mut table = if is_of_room {
        TableCard::new("Muted", &["Person", "Until"], "")
    } else {
        TableCard::new("", &["Person", "Until", "Where"], "Nobody is muted.")
    };
    for mute in mutes {
        let until = TableCell::time(&mute.until).with_note(mute.reason.clone().unwrap_or_default());
        let mut cells = vec![person(&mute.jid), until];
        if !is_of_room {
            cells.push(place(mute.room.as_deref().unwrap_or_default()));
        }
        table.add(cells, [lift_action(request, mute)]);
    }
    table
}

/// The card above the form to which one of the buttons has led.
pub(crate) async fn subject(request: &ConsoleRequest, values: &FormValues) -> OperationResult<PropertyCard> {
    let facts = vec![
        ("Person".to_owned(), people::cell(request, person(values.get("jid"))).await?),
        ("Where".to_owned(), place(values.get("room"))),
    ];
    Ok(PropertyCard { title: String::new(), facts })
}
