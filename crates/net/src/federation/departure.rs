//! Remembers the available presence that a component has sent. If the component is lost and does not return, its
//! contacts are notified that it is offline.

use super::arriving::Arriving;
use super::limits::{DEPARTURE_TIME, SHOWN_MAX};
use std::collections::HashSet;
use stentor_engine::{Command, Key, Reply};
use stentor_runtime::Administration;
use stentor_runtime::protocol::{
    Internal,
    remote::{Links, Show},
};
use stentor_xmpp::{IqType, Jid, Kind, PresenceType, Stanza};
use tokio::time::sleep;

/// Available addresses of a component, each with a contact that knows it.
#[derive(Default)]
pub(super) struct ShownContacts(HashSet<(Jid, Jid)>);

impl ShownContacts {
    /// Updates the list from a stanza of the component.
    pub(super) fn learn(&mut self, stanza: &Stanza) {
        let (Some(from), Some(to)) = (stanza.from(), stanza.to()) else { return };
        if stanza.kind() != Kind::Presence {
            return;
        }
        let pair = (from.clone(), to.clone());
        match stanza.presence_type() {
            PresenceType::Available if self.0.len() < SHOWN_MAX => {
                self.0.insert(pair);
            }
            PresenceType::Unavailable => {
                self.0.remove(&pair);
            }
            _ => {}
        }
    }

    /// The connection is lost. Sends `unavailable` to all contacts, unless the component connects to any member
    /// again.
    pub(super) async fn depart(self, administration: Administration, component: Key) {
        if self.0.is_empty() {
            return;
        }
        sleep(DEPARTURE_TIME).await;
        if is_connected(&administration, component).await {
            return;
        }
        let mut arriving = Arriving::new(&administration);
        for (from, to) in self.0 {
            let mut presence = Stanza::presence(PresenceType::Unavailable);
            presence.set_from(Some(from));
            presence.set_to(Some(to));
            arriving.take(presence);
            while arriving.is_full() {
                arriving.next().await;
            }
        }
        arriving.finish().await;
    }
}

async fn is_connected(administration: &Administration, component: Key) -> bool {
    let mut request = Stanza::iq(IqType::Get, "departure");
    request.push(&Show {}.to_element());
    let reply = administration.ask(component, Command::Request(request)).await;
    // Without an answer, no contact is notified.
    let Some(Reply::Answer(answer)) = reply else { return true };
    Links::within(&answer).is_some_and(|links| links.all.iter().any(|link| link.state == "open"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contacts_who_left_are_forgotten() {
        let mut shown = ShownContacts::default();
        let mut learn = |kind: &str, from: &str| {
            let text = format!("<presence{kind} from='{from}' to='juliet@example'/>");
            shown.learn(&Stanza::parse(&text).expect("valid"));
            shown.0.len()
        };
        assert_eq!(learn("", "a@irc.example/x"), 1);
        assert_eq!(learn("", "a@irc.example/x"), 1);
        assert_eq!(learn(" type='subscribed'", "b@irc.example"), 1);
        assert_eq!(learn("", "b@irc.example/x"), 2);
        assert_eq!(learn(" type='unavailable'", "a@irc.example/x"), 1);
    }
}
