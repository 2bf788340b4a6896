//! The list of an account's chats, each with its last message, its unread count and its read mark.
//!
//! The list sums up the archive, and stores ids but no text. A message never waits for it: [`refresh`] reads the log
//! behind a cursor, a while later and before each answer. An account has no list before the first request.

mod count;
mod mongooseim;
mod page;
mod records;
mod refresh;
mod rooms;
mod xep_0430_inbox;

use crate::protocol::Internal;
use crate::protocol::conversations::{AboutChats, Refresh};
use crate::stored;
use crate::user::{Account, Answer, Asked, Fact, Feature, Listener, Origin, Recover, Reply, Request};
use crate::user::{after, in_turn};
use records::{Mark, SUMMARY, Summary};
use stentor_engine::FormatLevel;
use stentor_xml::Element;
use stentor_xmpp::{Condition, Jid, StanzaError, ns};

/// Milliseconds from a message to the refresh. One refresh then takes all messages of that time.
const REFRESH_TIME: u64 = 30_000;
/// Read marks that wait for a refresh. It begins at once when there are [`MARKS_SOON`].
const MARKS_MAX: usize = 500;
const MARKS_SOON: usize = 16;
/// Bytes of the id in a read mark.
const ID_BYTES_MAX: usize = 256;

/// The part of the list that is in memory.
#[derive(Default)]
pub(crate) struct Conversations {
    /// `None` before the first request.
    summary: Option<Summary>,
    is_timer_set: bool,
}

/// An account with its list.
type Chats<'a> = Account<'a, Conversations>;

impl Listener for Conversations {
    const FEATURES: &[Feature] = &[xep_0430_inbox::FEATURE];
    const RECORDS: &[(&str, Recover<Self>)] = &[(SUMMARY, |it, value| it.summary = stored::read(value))];

    #[inline]
    fn hear(chats: &mut Chats<'_>, fact: Fact<'_>) {
        match fact {
            Fact::Sent { .. } | Fact::Stored(..) | Fact::ItemPublished { .. } | Fact::Subscription(_)
                if chats.summary.is_none() => {}
            Fact::Subscription(room) => chats.note_room(room),
            Fact::UnreadWanted(ticket) => chats.count_unread(ticket),
            Fact::Sent { message, is_archived, .. } => match message.to().zip(count::displayed(message)) {
                Some((with, id)) => chats.mark(with, &id),
                None if is_archived => chats.refresh_later(),
                None => {}
            },
            Fact::Stored(_, entry) if entry.is_archived => chats.refresh_later(),
            Fact::ItemPublished { node: ns::DISPLAYED, id, xml } => {
                let item = Element::parse(xml, "").ok();
                if let Some((with, id)) = Jid::parse(id).ok().zip(item.as_ref().and_then(count::synchronised))
                {
                    chats.mark(&with, &id);
                }
            }
            _ => {}
        }
    }

    fn answer(chats: &mut Chats<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        let answer: fn(&mut Chats<'_>, &Request<'_>) -> Answer = match (asked, request.payload.namespace()) {
            (Asked::OwnAccount, xep_0430_inbox::NS) => xep_0430_inbox::answer,
            (Asked::OwnAccount, mongooseim::NS) => mongooseim::list,
            (Asked::OwnAccount, mongooseim::CONVERSATION) => mongooseim::conversation,
            (Asked::Operator, Refresh::NAMESPACE) => |chats, request| match request.decode()? {
                AboutChats::ListChats(list) => page::for_operator(chats, &list),
                AboutChats::Refresh(Refresh { ticket }) => {
                    let count = Some(chats.summary()?.unread_messages);
                    ticket.iter().for_each(|ticket| chats.tell(Fact::Unread { ticket, count }));
                    Ok(Reply::Done)
                }
            },
            _ => return None,
        };
        Some(chats.check().and_then(|()| {
            in_turn(move |chats: &mut Chats<'_>, request| {
                let refreshed = refresh::begin(chats);
                after(chats, request, refreshed, move |chats, request, error| {
                    error.map_or_else(|| answer(chats, request), Err)
                })
            })
        }))
    }

    fn go_on(chats: &mut Chats<'_>, _: u64) {
        chats.is_timer_set = false;
        if chats.summary.is_some() {
            chats.refresh_now(None);
        }
    }
}

impl Chats<'_> {
    /// Checks that the account can have a list.
    fn check(&self) -> Result<(), StanzaError> {
        let hosts = self.hosts();
        let has_archive = hosts.get(self.jid().domain()).is_some_and(|host| host.has_archive());
        let refused = |text: String| StanzaError::new(Condition::ServiceUnavailable).with_text(text);
        if !has_archive || !self.standing().exists {
            return Err(refused("The list of chats needs an archive, and this account has none.".to_owned()));
        }
        hosts.level.require(FormatLevel::V3, "The list of chats").map_err(|it| refused(it.to_string()))
    }

    /// Notes that the person has read a chat up to a message.
    fn mark(&mut self, with: &Jid, id: &str) {
        let with = self.chat_with(with);
        let Some(summary) = self.summary.as_mut().filter(|_| id.len() <= ID_BYTES_MAX) else { return };
        if summary.marks.len() >= MARKS_MAX {
            return self
                .out
                .limit_reached("Read marks arrive too fast, so a chat may stay unread in the list.");
        }
        summary.marks.push(Mark { with, id: id.into() });
        match summary.marks.len() % MARKS_SOON {
            0 => self.refresh_now(None),
            _ => self.refresh_later(),
        }
        self.put_summary();
    }

    fn refresh_later(&mut self) {
        if !std::mem::replace(&mut self.is_timer_set, true) {
            self.out.set_timer(REFRESH_TIME, 0);
        }
    }

    /// Tells the listeners the number of unread messages, once the list is up to date.
    fn count_unread(&mut self, ticket: &str) {
        match self.check() {
            Ok(()) => self.refresh_now(Some(ticket.to_owned())),
            Err(_) => self.tell(Fact::Unread { ticket, count: None }),
        }
    }

    /// A refresh is a request, so that it waits for its turn. Nobody gets the answer.
    fn refresh_now(&mut self, ticket: Option<String>) {
        let request = Refresh { ticket }.to_order(self.jid());
        self.serve(Origin::Operator, Asked::Operator, &request);
    }
}
