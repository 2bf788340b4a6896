//! The archive of a log as clients read it (XEP-0313). Accounts and rooms answer the same queries in the same way.
//! Each of them decides what is archived, and who may ask.

pub(crate) mod aliases;
mod edges;
mod ids;
mod retention;
mod xep_0313_search;
mod xep_0431_fulltext;

pub(crate) use ids::{IDS, Ids};
pub(crate) use retention::Expiry;
pub use xep_0431_fulltext::Words;

use crate::mail::entry::contact;
use crate::stanza::xep_0297_forwarding::Forwarded;
use bytes::Bytes;
use edges::Edges;
use stentor_engine::{LogId, LogRow, Query, Record, Rows};
use stentor_xml::Element;
use stentor_xmpp::{Condition, FullJid, IqType, Jid, MessageType, Stanza, StanzaError, ns};
use xep_0313_search::{Search, supported};

/// The features of an archive, for service discovery.
pub(crate) const FEATURES: &[&str] =
    &[ns::ARCHIVE, ns::ARCHIVE_EXTENDED, ns::ARCHIVE_GROUPCHAT_FIELD, ns::FULLTEXT];

/// A log that clients can query.
pub(crate) trait Archived {
    /// The key of the names that clients use for its entries.
    fn ids(&self) -> &Ids;

    /// True if the log was imported, so that entries may have aliases.
    fn has_aliases(&self) -> bool;

    /// The most milliseconds by which the id of an entry is ahead of its time.
    fn lead(&self) -> u64;

    /// The message of an entry, as the client that asks may see it. `None` if the entry is not in the archive, or has
    /// nothing to do with the address `with`.
    fn message(&self, row: &LogRow, with: Option<&Jid>) -> Option<Stanza>;

    /// True if a query may name this entry as the beginning or the end of a page.
    fn is_position(&self, row: &LogRow) -> bool {
        self.message(row, None).is_some()
    }

    /// The text by which the log finds entries with this address. `None` if each entry has to be checked.
    ///
    /// # Errors
    /// The client that asks may not know what this address wrote.
    fn contact(&self, with: &Jid) -> Result<Option<Box<str>>, Condition> {
        Ok(Some(contact(with)))
    }
}

/// A query that waits for the store.
pub(crate) enum Question {
    /// A query that names the old ids of imported messages. These are looked up first.
    Aliases(Box<Element>),
    /// A search for messages.
    Search(Box<Search>),
    /// A search for the first and the last message.
    Edges(Edges),
}

/// The next step of a query.
pub(crate) enum Step {
    /// Ask the store this.
    Ask(Question, Vec<Query>),
    /// Send these messages to the client, and then this result.
    Answer(Vec<Found>, Element),
}

/// A message that was found.
pub(crate) struct Found {
    /// Its log entry.
    pub id: LogId,
    /// The start tag of the result.
    start: String,
    forwarded: Forwarded,
}

impl Found {
    /// The message that carries the result to a client. `archive` is the address of the archive.
    pub(crate) fn carried(&self, archive: &Jid, to: &FullJid) -> Bytes {
        self.forwarded.carried_by(MessageType::Normal, archive, to, (&self.start, "</result>"))
    }
}

/// True if a request searches for words. Its results do not show a chat, so they do not count as delivered.
pub(crate) fn has_words(payload: &Element) -> bool {
    let mut fields = payload.child("x", ns::DATA_FORMS).into_iter().flat_map(|form| form.children());
    fields.any(|field| {
        field.attribute("var").is_some_and(|name| xep_0431_fulltext::FIELDS.contains(&name))
            && field.children().any(|value| !value.text().trim().is_empty())
    })
}

impl Question {
    /// Reads a request.
    ///
    /// # Errors
    /// The request cannot be read, or names an entry that the archive does not have.
    pub(crate) fn ask(kind: IqType, payload: &Element, archive: &impl Archived) -> Result<Step, StanzaError> {
        match (payload.name(), kind) {
            ("query", IqType::Set) => {
                let named = archive.has_aliases().then(|| aliases::named_in(payload, archive.ids()));
                match named.filter(|named| !named.is_empty()) {
                    Some(named) => {
                        Ok(Step::Ask(Self::Aliases(Box::new(payload.clone())), vec![aliases::query(named)]))
                    }
                    None => Self::search(payload, archive, &[]),
                }
            }
            ("query", _) => Ok(Step::Answer(Vec::new(), supported())),
            ("metadata", IqType::Get) => {
                let (edges, query) = Edges::ask();
                Ok(Step::Ask(Self::Edges(edges), vec![query]))
            }
            ("metadata", _) => Err(Condition::NotAllowed.into()),
            _ => Err(Condition::FeatureNotImplemented.into()),
        }
    }

    fn search(payload: &Element, archive: &impl Archived, aliases: &[Record]) -> Result<Step, StanzaError> {
        let (search, queries) = Search::parse(payload, archive, aliases)?;
        Ok(Step::Ask(Self::Search(Box::new(search)), queries))
    }

    /// Continues with the answer of the store.
    ///
    /// # Errors
    /// The store failed, or an id in the query is not in the archive.
    pub(crate) fn goes_on(self, archive: &impl Archived, rows: Vec<Rows>) -> Result<Step, StanzaError> {
        if let (Self::Aliases(payload), [Rows::Records(aliases)]) = (&self, &rows[..]) {
            return Self::search(payload, archive, aliases);
        }
        let log = |rows| if let Rows::Log(rows) = rows { Some(rows) } else { None };
        let pages: Option<Vec<Vec<LogRow>>> = rows.into_iter().map(log).collect();
        let pages = pages.ok_or(Condition::InternalServerError)?;
        match self {
            Self::Aliases(_) => Err(Condition::InternalServerError.into()),
            Self::Search(search) => search.goes_on(archive, pages),
            Self::Edges(edges) => Ok(edges.goes_on(archive, &pages.concat())),
        }
    }
}
