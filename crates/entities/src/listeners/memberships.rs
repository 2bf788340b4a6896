//! Rooms of this server to which the account belongs. A room reports this to the account, and is notified when the
//! account is removed. Otherwise, the members of an encrypted room would still encrypt for the account, and its next
//! owner would be treated as the same person.

use crate::protocol::accounts::{Addresses, ListRooms};
use crate::protocol::rooms::{Belongs, Removed};
use crate::protocol::{Internal, json};
use crate::stored;
use crate::user::collection::STATE;
use crate::user::{Account, Answer, Asked, Fact, Gate, Listener, Recover, Request, Step, with};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::Key;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The name of their record, in the collection `state`.
const ROOMS: &str = "rooms";
/// Rooms that are remembered. In further rooms, the account stays a member after its removal.
const ROOMS_MAX: usize = 10_000;

/// The addresses of the rooms.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Memberships {
    v: u8,
    rooms: BTreeSet<Box<str>>,
}

impl Listener for Memberships {
    const RECORDS: &[(&str, Recover<Self>)] =
        &[(ROOMS, |all, record| *all = stored::read(record).unwrap_or_default())];

    #[inline]
    fn hear(account: &mut Account<'_, Self>, fact: Fact<'_>) {
        if let Fact::Leaving { .. } = fact {
            let rooms = account.rooms.iter().filter_map(|room| BareJid::parse(room).ok());
            let notices: Vec<_> = rooms
                .map(|room| (Key::Room(room.clone()), Removed {}.to_message(account.jid(), &room)))
                .collect();
            account.post(notices);
        }
    }

    fn answer(account: &mut Account<'_, Self>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        let ListRooms {} = (asked == Asked::Operator).then(|| request.decode().ok())??;
        Some(with(&Addresses { addresses: account.rooms.iter().map(ToString::to_string).collect() }))
    }

    /// Takes and stores a room's report that the account belongs to it, or does not any more.
    #[inline]
    fn judge(account: &mut Account<'_, Self>, gate: Gate, stanza: &Stanza) -> Step {
        let Some(belongs) = (gate == Gate::Admitted).then(|| Belongs::within(stanza)).flatten() else {
            return Step::Continue;
        };
        // A room never forwards messages from its bare address, so this comes from the room itself.
        let is_room = |from: &&Jid| from.is_bare() && account.hosts().has_rooms(from.domain());
        let Some(room) = stanza.from().filter(is_room).map(Jid::as_str) else { return Step::Continue };
        if belongs.is && account.rooms.len() >= ROOMS_MAX && !account.rooms.contains(room) {
            account.tell_of_limit(&format!(
                "The limit of rooms that an account remembers is {ROOMS_MAX}. \
                 If your account is removed, it stays a member of {room}."
            ));
        } else if if belongs.is { account.rooms.insert(room.into()) } else { account.rooms.remove(room) } {
            account.v = 1;
            let record = json(&**account);
            account.out.put(STATE, ROOMS, record);
        }
        Step::TAKEN
    }
}
