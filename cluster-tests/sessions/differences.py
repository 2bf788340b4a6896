"""The intended differences between Stentor and both of its peers, ejabberd and Prosody.

docs/protocol.md has those that client authors notice.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Difference:
    reason: str
    # A pattern for the lines of peers.py, which have the form `STEP: CLIENT gets STANZA / PART: HOW`. SELF is the
    # account that sent the step, and SELF/this its client.
    lines: str = "$^"
    # A pattern for something that only Stentor sends. A step in which it does so is not compared.
    only_stentor_sends: str = "$^"
    # A pattern for the XML of an earlier step, without which the lines are not explained.
    after: str = ""
    # True if Stentor then has other data than its peers, so that the rest of the session is not compared.
    is_lasting: bool = False


REQUIRED_BY_SPECIFICATIONS = [
    Difference("The roster shows that a contact was approved in advance, and acts on it (RFC 6121 3.4).",
               only_stentor_sends=r"@approved=true", is_lasting=True),
    Difference("A new room ends if its owner leaves before configuring it (XEP-0045 10.1.3).",
               r"^(leave|unavailable): .* / destroy: extra", is_lasting=True),
    Difference("Presence for the sender's own clients is addressed to the account (RFC 6121 4.2.2, 4.4.2).",
               r"gets presence:\w+ from SELF/\w+ / @to: peers SELF/\w+, Stentor SELF$"),
    Difference("A denied contact request causes a roster push (RFC 6121 3.2.2).",
               r"^unsubscribed: SELF/\w+ gets iq:set from SELF: extra"),
    Difference("Blocking also ends directed presence (XEP-0191 3.3, RFC 6121 4.6).",
               r"^block[^:]*: \S+ gets presence:unavailable .*: extra"),
    Difference("Unblocking sends the current presence (XEP-0191 3.4), and asks for the presence that was missed.",
               r"^unblock[^:]*: \S+ gets presence:normal .*: extra"),
    Difference("Somebody else's missing vCard is service-unavailable, like a missing account (XEP-0054 3.3).",
               r"^vcard get of (another|nobody): .*: peers result, Stentor service-unavailable"),
    Difference("Carbons go to each client that has enabled them, also if it is unavailable (XEP-0280 7).",
               r"^[\w ]*(chat|typing|message): \S+ gets message:received .*: extra"),
    Difference("Invitations are copied to the account's other clients (XEP-0280 6.1).",
               r"^invite: \S+ gets message:(sent|received) .*: extra"),
    Difference("A join without a nickname is refused, also from an occupant (XEP-0045 7.2.1).",
               r"^join without nickname: .*(: missing|Stentor jid-malformed)$"),
    Difference("An occupant who joins under another nickname gets the change, and then all that a join sends "
               "(XEP-0045 7.6, 7.2.2).",
               r"^join[^:]*: SELF/this gets presence:normal from ROOM/nick: extra"),
    Difference("A repeated join is shown to the others only if its presence differs (XEP-0045 7.2).",
               r"^join[^:]*: (OTHER|SELF)/client gets presence:normal from ROOM/nick: missing"),
    Difference("Somebody without the right to change roles or affiliations gets forbidden (XEP-0045 8, 9).",
               r"^room (affiliate|role): .*: peers not-allowed, Stentor forbidden"),
    Difference("The first configuration of a room is not announced as a change (XEP-0045 10.1.3, 10.2.1).",
               r"^room configure[^:]*: SELF/\w+ gets message:other from ROOM: missing"),
    Difference("A room's archive shows real addresses to those who may see them (XEP-0313 6.1.2).",
               r"^room archive: .* / \S+muc#user}x: extra"),
    Difference("Each message and presence of an occupant has its occupant id (XEP-0421 4).",
               r"occupant-id\[\*]: extra"),
    Difference("The sender of a blocked message gets an error (XEP-0191 3.3).",
               r"^chat: .*: peers nothing, Stentor service-unavailable", after="<block "),
    Difference("A room that is still locked does not exist yet (XEP-0045 7.2.10, 17.2).",
               r"^(groupchat|subject): .*: peers not-acceptable, Stentor item-not-found"
               r"|^room list: .* / item\[ROOM]: missing"),
    Difference("Unavailable presence of somebody who is not in a room is ignored (XEP-0045 17.3).",
               r"^(leave|unavailable): SELF/this gets response: peers item-not-found, Stentor nothing"),
    Difference("Each granted role is announced, and a new moderator gets the real addresses (XEP-0045 9.6, 7.2.4).",
               r"^room role: \S+ gets presence:normal from ROOM/nick: extra"),
    Difference("A withdrawn contact request changes no roster item, so there is no roster push (RFC 6121 3.3.3).",
               r"^unsubscribe: OTHER/client gets iq:set from OTHER: missing", after="type='subscribe'"),
    Difference("A subscriber gets the last item when its client comes online (XEP-0163 4.3.4). ejabberd sends it too, "
               "but from its PubSub service.",
               r"^presence: SELF/this gets message:event from OTHER: extra",
               after="<subscribe node='urn:example:diary'"),
    Difference("A subscriber whom a new access model excludes is told that the subscription ends (XEP-0060 8.8.4).",
               r"^pep configure[^:]*: OTHER/client gets message:event from SELF: extra",
               after="<subscribe node='urn:example:diary'"),
    Difference("A request breaks two rules, and the specification has an error for each.",
               r"^groupchat to an occupant: .*: peers not-acceptable, Stentor bad-request"
               r"|^(pep|node) subscribe somebody else: .*: peers item-not-found, Stentor bad-request"),
]

REQUIRED_BY_SECURITY_RULES = [
    Difference("Strangers cannot find out whether an account or one of its nodes exists.",
               r"^pep (items of another|subscribe|unsubscribe): .*, Stentor service-unavailable"),
    Difference("A service does not list the nodes that only a whitelist may read.",
               r"^node list: .* / item\[NODE]: missing"),
    Difference("An invitation does not show its author's real address where only moderators may see it.",
               r"^invite: .* / invite / @from: peers SELF/this, Stentor ROOM/nick"),
    Difference("An invitation does not reach somebody who has blocked its author, or who is banned from the room.",
               r"^invite: (\S+ gets message:invite from ROOM: missing"
               r"|.*: peers nothing, Stentor (forbidden|item-not-found))", after="<block |'outcast'"),
    Difference("Only those whom a room admits can read its archive. A locked room admits only its owner.",
               r"^room archive: SELF/this gets response: peers result, Stentor forbidden"),
    Difference("Only its former owners can take the address of a destroyed room, for 30 days.",
               only_stentor_sends=r"\bgone=\("),
    Difference("Only an account's owner can publish to its nodes.",
               r"^pep affiliate: .*: peers result, Stentor feature-not-implemented"),
    Difference("A client that is not available stays hidden when it sends unavailable presence.",
               r"^unavailable: \S+ gets presence:unavailable from SELF/this: missing"),
]

# Programs that were written against earlier releases rely on these.
REQUIRED_BY_EARLIER_RELEASES = [
    Difference("Common errors have their legacy code (XEP-0086), which old libraries read.",
               r"/ error / @code: extra"),
    Difference("Nodes keep their options and defaults.",
               r"^(node|pep) config: .* / field\["),
    Difference("The information about a room keeps its fields. They have no types, by which libraries would convert "
               "their values.",
               r"^room info: .* / (field|identity)\["),
    Difference("Errors are archived, so that every client learns that a message was not delivered.",
               r"gets response / \S+stanza-id\[\*]: extra", only_stentor_sends=r"forwarded=\(.*\berror=\("),
    Difference("Rooms have more features.",
               r"^room info: .* / feature\[.*: extra"),
    Difference("A room's notices to its occupants are marked so that nobody stores them (XEP-0334).",
               r"gets message:other from ROOM / \S+no-store: extra"),
    Difference("Absent members are notified when their room is destroyed: by an element, and by a text for people.",
               r"^room destroy: \S+ gets message:(other|body) from ROOM: extra"),
    Difference("Admins and owners can change roles without joining the room.",
               r"^room role: SELF/this gets response: peers not-allowed, Stentor result"),
    Difference("Somebody who is not in a room is notified when their affiliation changes.",
               r"^room affiliate: \S+ gets message:\w+ from ROOM: extra"),
]

OTHER = [
    Difference("Debian's Prosody has no push, so it refuses what ejabberd refuses for another reason.",
               r"^push .*: peers \S+ or service-unavailable, Stentor result"),
]

DIFFERENCES = REQUIRED_BY_SPECIFICATIONS + REQUIRED_BY_SECURITY_RULES + REQUIRED_BY_EARLIER_RELEASES + OTHER

# The complaints of federated.py that only Stentor's users have. Their `lines` are patterns for complaints.
FEDERATED_DIFFERENCES = [
    Difference("A room keeps the occupants of another server through a short outage or a restart, so that they miss "
               "nothing. One whose leave was lost stays until that server returns an error for a message.",
               r"shows BOB/desk in the near room, who left it during "),
]
