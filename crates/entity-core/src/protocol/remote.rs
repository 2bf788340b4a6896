//! Elements between the entity of another server, accounts and operators.

use super::{ChildElements, TextContent};
use stentor_engine::LogId;
use stentor_xmpp::Stanza;

elements! { "urn:stentor:remote:1";
    /// To an account: the domain can be reached again.
    DomainReachableNotice = "returned" {}
    /// To an account in rooms there: a connection was lost, or the domain can be reached again.
    ConnectionLossNotice = "broken" {}
    /// From an account: a room has reflected the message of this log entry.
    ReflectionNotice = "arrived" { id: LogId }
    /// To the next entity of the domain: the sender has contacts there. If the domain is lost, it is tried until then.
    PresenceWatcherHandover = "watches" { lost: Option<u64> }
    /// In a stanza that an earlier entity of the domain could not send.
    InheritedMarker = "inherited" {}
}

elements! { super::DOMAINS;
    /// Asks for the links with the domain.
    ListRemoteLinks = "show" -> RemoteLinkList {}
    /// Connects now, from this served domain.
    ConnectRemote = "connect" -> RemoteLinkList { from: String }
    /// Closes all connections.
    CloseRemoteLinks = "close" -> RemoteLinkList {}
    /// A link for each served domain that has sent something.
    RemoteLinkList = "links" { all: Vec<RemoteLinkInfo> = ChildElements }
    /// A link is `idle`, `connecting`, `open` or `away`. One that is away has the seconds until the next attempt, and why.
    RemoteLinkInfo = "link" { from: String, state: String, waiting: u64, seconds: Option<u64>, why: String = TextContent }
}

one_of! {
    /// A request of an operator.
    pub RemoteLinkRequest: ListRemoteLinks, ConnectRemote, CloseRemoteLinks
}

/// The prefix of the ids of pings to other servers. The numbers of the connection and of the stanzas before the ping
/// follow.
pub const PING_ID_PREFIX: &str = "s2s-ping-";

/// True if a response has the id and the recipient of a ping that asks a peer to confirm stanzas.
pub(crate) fn is_ping_response(response: &Stanza) -> bool {
    response.id().is_some_and(|id| id.starts_with(PING_ID_PREFIX))
        && response.to().is_some_and(|to| to.local().is_none() && to.is_bare())
}
