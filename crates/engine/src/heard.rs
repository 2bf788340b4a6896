//! A client's stays in rooms, each with the last message that the client got. The client's user and its session both
//! remember them. So the user that replaces a lost one knows where each room has to continue.

use crate::Switches;
use core::fmt;
use stentor_xml::written_attribute;

/// Stays of one client. It can be in half as many rooms, and a stay lasts until its room has confirmed the end.
const STAYS_MAX: usize = 2_000;
/// The longest id that is remembered. Those of this server's rooms are shorter.
const ID_MAX: usize = 64;
/// The name of the switch in which user and session hand the stays to each other.
const SWITCH: &str = "stays";

/// See the module. Sorted by room.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heard(Vec<Stay>);

/// A client's time in one room, from its request to enter until the room has confirmed the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stay {
    /// The room's address.
    pub room: Box<str>,
    /// A number that no other stay of the account has.
    pub id: u64,
    /// The room's name for the last message that the client got, or for the position at which the stay began. `None`
    /// until the room has let the client in.
    pub last: Option<String>,
}

impl Heard {
    /// Removes it from the switches, and returns it. `None` if the client has no stay.
    pub fn take(switches: &mut Switches) -> Option<Box<Self>> {
        let stay = |line: &str| {
            let mut words = line.split(' ');
            let (room, id) = (words.next()?.into(), words.next()?.parse().ok()?);
            Some(Stay { room, id, last: words.next().map(Into::into) })
        };
        let heard = Self(switches.get(SWITCH)?.lines().filter_map(stay).collect());
        switches.set(SWITCH, None);
        Some(Box::new(heard))
    }

    /// Writes it into the switches.
    pub fn put(&self, switches: &mut Switches) {
        if !self.0.is_empty() {
            switches.set(SWITCH, Some(&self.to_string()));
        }
    }

    /// Notes a stanza for the client, if it is a message of a room in which the client is.
    pub fn note(&mut self, stanza: &[u8]) {
        let Some((room, id)) = read(stanza).filter(|(_, id)| id.len() <= ID_MAX) else { return };
        if let Some(Stay { last: Some(last), .. }) = self.get_mut(room) {
            last.clear();
            last.push_str(id);
        }
    }

    /// All stays.
    pub fn iter(&self) -> impl Iterator<Item = &Stay> {
        self.0.iter()
    }

    /// The stay in this room.
    pub fn get(&self, room: &str) -> Option<&Stay> {
        self.0.get(self.place(room).ok()?)
    }

    /// The same, to be changed.
    pub fn get_mut(&mut self, room: &str) -> Option<&mut Stay> {
        let place = self.place(room).ok()?;
        self.0.get_mut(place)
    }

    /// Begins a stay. It replaces an earlier one in the room, whose messages still count until the room has answered.
    /// Returns false if there are too many stays.
    pub fn begin(&mut self, room: &str, id: u64) -> bool {
        match self.place(room) {
            Ok(place) => self.0.get_mut(place).into_iter().for_each(|stay| stay.id = id),
            Err(_) if self.0.len() >= STAYS_MAX => return false,
            Err(place) => {
                // Most clients are in few rooms.
                self.0.reserve_exact(1);
                self.0.insert(place, Stay { room: room.into(), id, last: None });
            }
        }
        true
    }

    /// Forgets the stay in this room.
    pub fn end(&mut self, room: &str) {
        if let Ok(place) = self.place(room) {
            self.0.remove(place);
        }
    }

    fn place(&self, room: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|stay| (*stay.room).cmp(room))
    }
}

impl fmt::Display for Heard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|Stay { room, id, last }| match last {
            Some(last) => writeln!(f, "{room} {id} {last}"),
            None => writeln!(f, "{room} {id}"),
        })
    }
}

/// The room's address in a message of a room, and the id that the room gave it. The room adds its id behind all others,
/// and the stanza was written by this server, so its form is known.
fn read(stanza: &[u8]) -> Option<(&str, &str)> {
    if !stanza.starts_with(b"<message") || written_attribute(stanza, "type")? != "groupchat" {
        return None;
    }
    let from = written_attribute(stanza, "from")?;
    let room = from.split_once('/').map_or(from, |(room, _)| room);
    // An id inside another element was written by the message's author. Behind the room's id, only the stanza ends.
    let tags = memchr::memrchr_iter(b'<', stanza).skip(1).filter_map(|at| stanza.get(at..));
    let id = tags.take_while(|tag| !tag.starts_with(b"</")).find(|tag| tag.starts_with(b"<stanza-id"))?;
    Some((room, written_attribute(id, "id").filter(|_| written_attribute(id, "by") == Some(room))?))
}
