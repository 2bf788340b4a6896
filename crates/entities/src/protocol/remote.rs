//! Elements between the entity of another server, accounts and operators.

use super::{Children, Text};
use stentor_engine::LogId;

elements! { "urn:stentor:remote:1";
    /// To an account: the domain can be reached again.
    Returned = "returned" {}
    /// To an account in rooms there: a connection was lost, or the domain can be reached again.
    Broken = "broken" {}
    /// From an account: a room has reflected the message of this log entry.
    Arrived = "arrived" { id: LogId }
    /// To the next entity of the domain: the sender has contacts there. If the domain is lost, it is tried until then.
    Watches = "watches" { lost: Option<u64> }
    /// In a stanza that an earlier entity of the domain could not send.
    Inherited = "inherited" {}
}

elements! { super::DOMAINS;
    /// Asks for the links with the domain.
    Show = "show" -> Links {}
    /// Connects now, from this served domain.
    Connect = "connect" -> Links { from: String }
    /// Closes all connections.
    Close = "close" -> Links {}
    /// A link for each served domain that has sent something.
    Links = "links" { all: Vec<Link> = Children }
    /// A link is `idle`, `connecting`, `open` or `away`. One that is away has the seconds until the next attempt, and why.
    Link = "link" { from: String, state: String, waiting: u64, seconds: Option<u64>, why: String = Text }
}

one_of! {
    /// A request of an operator.
    pub(crate) AboutLinks: Show, Connect, Close
}
