//! Names of namespaces and features, with one constant for each.

/// The content of client streams (RFC 6120).
pub const CLIENT: &str = "jabber:client";
/// The content of streams between servers (RFC 6120).
pub const SERVER: &str = "jabber:server";
/// The stream element itself (RFC 6120).
pub const STREAM: &str = "http://etherx.jabber.org/streams";
/// The prefix `xml` (Namespaces in XML 1.0).
pub const XML: &str = "http://www.w3.org/XML/1998/namespace";
/// Stanza error conditions (RFC 6120 8.3).
pub const STANZAS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas";
/// Stream error conditions (RFC 6120 4.9).
pub const STREAMS: &str = "urn:ietf:params:xml:ns:xmpp-streams";
/// STARTTLS (RFC 6120 5).
pub const TLS: &str = "urn:ietf:params:xml:ns:xmpp-tls";
/// SASL (RFC 6120 6).
pub const SASL: &str = "urn:ietf:params:xml:ns:xmpp-sasl";
/// Resource binding (RFC 6120 7).
pub const BIND: &str = "urn:ietf:params:xml:ns:xmpp-bind";
/// The beginning and the end of a stream over WebSocket (RFC 7395 3.3.2).
pub const FRAMING: &str = "urn:ietf:params:xml:ns:xmpp-framing";
/// The extensible SASL profile (XEP-0388).
pub const SASL2: &str = "urn:xmpp:sasl:2";
/// Resource binding with SASL2 (XEP-0386).
pub const BIND2: &str = "urn:xmpp:bind:0";
/// Tokens for logging in (XEP-0484).
pub const FAST: &str = "urn:xmpp:fast:0";
/// Tokens of invitations (XEP-0379).
pub const PARS: &str = "urn:xmpp:pars:0";
/// The stream feature of registration with an invitation token (XEP-0445).
pub const INVITED_REGISTRATION: &str = "urn:xmpp:ibr-token:0";
/// The stream feature of registration by invitation, under the name that Conversations looks for. Prosody also
/// announces both names.
pub const INVITED_REGISTRATION_LEGACY: &str = "urn:xmpp:invite";
/// XEP-0050: ad-hoc commands.
pub const COMMANDS: &str = "http://jabber.org/protocol/commands";
/// Session establishment (RFC 3921). It is offered as optional, for clients that still request it.
pub const SESSION: &str = "urn:ietf:params:xml:ns:xmpp-session";
/// Rosters (RFC 6121 2).
pub const ROSTER: &str = "jabber:iq:roster";
/// The stream feature of roster versioning (RFC 6121 2.6).
pub const ROSTER_VERSIONING: &str = "urn:xmpp:features:rosterver";
/// The stream feature of subscription pre-approval (RFC 6121 3.4).
pub const PRE_APPROVAL: &str = "urn:xmpp:features:pre-approval";

/// vCards (XEP-0054).
pub const VCARD: &str = "vcard-temp";
/// Publish-subscribe (XEP-0060).
pub const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// Last activity (XEP-0012).
pub const LAST_ACTIVITY: &str = "jabber:iq:last";
/// External service discovery (XEP-0215).
pub const EXTERNAL_SERVICES: &str = "urn:xmpp:extdisco:2";
/// The body of BOSH (XEP-0124).
pub const HTTP_BIND: &str = "http://jabber.org/protocol/httpbind";
/// The additions of XMPP to BOSH (XEP-0206).
pub const XBOSH: &str = "urn:xmpp:xbosh";
/// HTTP file upload (XEP-0363).
pub const UPLOAD: &str = "urn:xmpp:http:upload:0";
/// Data forms (XEP-0004).
pub const DATA_FORMS: &str = "jabber:x:data";
/// Service discovery, information (XEP-0030).
pub const DISCO_INFO: &str = "http://jabber.org/protocol/disco#info";
/// Service discovery, items (XEP-0030).
pub const DISCO_ITEMS: &str = "http://jabber.org/protocol/disco#items";
/// Private XML storage (XEP-0049).
pub const PRIVATE: &str = "jabber:iq:private";
/// Notifications of publish-subscribe (XEP-0060).
pub const PUBSUB_EVENT: &str = "http://jabber.org/protocol/pubsub#event";
/// Requests of a node's owner (XEP-0060).
pub const PUBSUB_OWNER: &str = "http://jabber.org/protocol/pubsub#owner";
/// Bookmarks, one item for each room (XEP-0402).
pub const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
/// Bookmarks as one list (XEP-0048).
pub const OLD_BOOKMARKS: &str = "storage:bookmarks";
/// Rooms: the service, and the request to enter (XEP-0045).
pub const MUC: &str = "http://jabber.org/protocol/muc";
/// Search for rooms (XEP-0433).
pub const CHANNEL_SEARCH: &str = "urn:xmpp:channel-search:0:search";
/// A room's information about occupants, and invitations (XEP-0045).
pub const MUC_USER: &str = "http://jabber.org/protocol/muc#user";
/// Lists of a room by affiliation and role (XEP-0045).
pub const MUC_ADMIN: &str = "http://jabber.org/protocol/muc#admin";
/// A room's configuration and destruction (XEP-0045).
pub const MUC_OWNER: &str = "http://jabber.org/protocol/muc#owner";
/// The `FORM_TYPE` of a room's configuration (XEP-0045).
pub const MUC_ROOMCONFIG: &str = "http://jabber.org/protocol/muc#roomconfig";
/// The `FORM_TYPE` of a room's service discovery information (XEP-0045).
pub const MUC_ROOMINFO: &str = "http://jabber.org/protocol/muc#roominfo";
/// The `FORM_TYPE` of requests for voice (XEP-0045).
pub const MUC_REQUEST: &str = "http://jabber.org/protocol/muc#request";
/// The `FORM_TYPE` of registration with a room (XEP-0045).
pub const MUC_REGISTER: &str = "http://jabber.org/protocol/muc#register";
/// The disco feature of a room that keeps the ids of messages (XEP-0045).
pub const MUC_STABLE_ID: &str = "http://jabber.org/protocol/muc#stable_id";
/// The disco feature of a room that answers self-pings itself (XEP-0410).
pub const MUC_SELF_PING: &str = "http://jabber.org/protocol/muc#self-ping-optimization";
/// In-band registration (XEP-0077).
pub const REGISTER: &str = "jabber:iq:register";
/// The stream feature of in-band registration (XEP-0077).
pub const REGISTER_FEATURE: &str = "http://jabber.org/features/iq-register";
/// Result set management: long results in pages (XEP-0059).
pub const RESULT_SETS: &str = "http://jabber.org/protocol/rsm";
/// Chat state notifications (XEP-0085).
pub const CHAT_STATES: &str = "http://jabber.org/protocol/chatstates";
/// Software version (XEP-0092).
pub const VERSION: &str = "jabber:iq:version";
/// Entity capabilities (XEP-0115).
pub const CAPS: &str = "http://jabber.org/protocol/caps";
/// The `FORM_TYPE` of contact addresses (XEP-0157).
pub const SERVER_INFO: &str = "http://jabber.org/network/serverinfo";
/// The disco feature of offline message storage (XEP-0160).
pub const OFFLINE: &str = "msgoffline";
/// Message delivery receipts (XEP-0184).
pub const RECEIPTS: &str = "urn:xmpp:receipts";
/// The hash of an account's picture, in presence (XEP-0153).
pub const VCARD_UPDATE: &str = "vcard-temp:x:update";
/// Stream management (XEP-0198).
pub const STREAM_MANAGEMENT: &str = "urn:xmpp:sm:3";
/// Ping (XEP-0199).
pub const PING: &str = "urn:xmpp:ping";
/// Entity time (XEP-0202).
pub const TIME: &str = "urn:xmpp:time";
/// Delayed delivery (XEP-0203).
pub const DELAY: &str = "urn:xmpp:delay";
/// Dialback (XEP-0220).
pub const DIALBACK: &str = "jabber:server:dialback";
/// The stream feature of dialback with errors (XEP-0220 2.4.2).
pub const DIALBACK_FEATURE: &str = "urn:xmpp:features:dialback";
/// Direct invitations to rooms (XEP-0249).
pub const CONFERENCE: &str = "jabber:x:conference";
/// Carbons (XEP-0280).
pub const CARBONS: &str = "urn:xmpp:carbons:2";
/// Forwarding (XEP-0297).
pub const FORWARD: &str = "urn:xmpp:forward:0";
/// Message processing hints (XEP-0334).
pub const HINTS: &str = "urn:xmpp:hints";
/// Client state indication (XEP-0352).
pub const CLIENT_STATE: &str = "urn:xmpp:csi:0";
/// File transfers through SOCKS5 (XEP-0065).
pub const BYTESTREAMS: &str = "http://jabber.org/protocol/bytestreams";
/// Subscriptions to rooms, as ejabberd has them.
pub const MUCSUB: &str = "urn:xmpp:mucsub:0";
/// Push notifications (XEP-0357).
pub const PUSH: &str = "urn:xmpp:push:0";
/// Stanza and origin ids (XEP-0359).
pub const STANZA_IDS: &str = "urn:xmpp:sid:0";
/// References, such as mentions (XEP-0372).
pub const REFERENCES: &str = "urn:xmpp:reference:0";
/// Occupant identifiers (XEP-0421).
pub const OCCUPANT_ID: &str = "urn:xmpp:occupant-id:0";
/// Message retraction (XEP-0424).
pub const RETRACT: &str = "urn:xmpp:message-retract:1";
/// The disco feature of an archive that leaves tombstones of retracted messages (XEP-0424).
pub const RETRACT_TOMBSTONE: &str = "urn:xmpp:message-retract:1#tombstone";
/// Moderated message retraction (XEP-0425).
pub const MODERATE: &str = "urn:xmpp:message-moderate:1";
/// Stream limits (XEP-0478).
pub const STREAM_LIMITS: &str = "urn:xmpp:stream-limits:0";
/// XEP-0288: the offer of a server that can use a stream in both directions.
pub const BIDI_FEATURE: &str = "urn:xmpp:features:bidi";
/// XEP-0288: the request to use a stream in both directions.
pub const BIDI: &str = "urn:xmpp:bidi";
/// The last read message of each chat (XEP-0490).
pub const DISPLAYED: &str = "urn:xmpp:mds:displayed:0";
/// Application-specific conditions of general use (XEP-0182).
pub const ERRORS: &str = "urn:xmpp:errors";
/// The feature of a server that copies messages by the rules of XEP-0280 6.1.
pub const CARBONS_RULES: &str = "urn:xmpp:carbons:rules:0";
/// Message archives (XEP-0313).
pub const ARCHIVE: &str = "urn:xmpp:mam:2";
/// The extended features of message archives (XEP-0313).
pub const ARCHIVE_EXTENDED: &str = "urn:xmpp:mam:2#extended";
/// Search for words in an archive (XEP-0431).
pub const FULLTEXT: &str = "urn:xmpp:fulltext:0";
/// The field that includes or excludes messages of rooms in a query (XEP-0313).
pub const ARCHIVE_GROUPCHAT_FIELD: &str = "urn:xmpp:mam:2#groupchat-field";
/// The allowed values of a form's field (XEP-0122).
pub const VALIDATE: &str = "http://jabber.org/protocol/xdata-validate";
/// Chat markers (XEP-0333).
pub const MARKERS: &str = "urn:xmpp:chat-markers:0";
/// A room's information about its occupants (XEP-0045).
pub const ROOM_USER: &str = "http://jabber.org/protocol/muc#user";
/// Invitations to rooms, from one client to another (XEP-0249).
pub const ROOM_INVITATION: &str = "jabber:x:conference";
/// Blocked addresses (XEP-0191).
pub const BLOCKING: &str = "urn:xmpp:blocking";
/// The error for a stanza to a blocked address (XEP-0191).
pub const BLOCKING_ERRORS: &str = "urn:xmpp:blocking:errors";
/// Reports about blocked addresses, and the reasons that they can have (XEP-0377).
pub const REPORTING: &str = "urn:xmpp:reporting:1";
/// Unwanted messages.
pub const REPORTING_SPAM: &str = "urn:xmpp:reporting:spam";
/// General abuse.
pub const REPORTING_ABUSE: &str = "urn:xmpp:reporting:abuse";
/// Streams of components (XEP-0114).
pub const COMPONENT: &str = "jabber:component:accept";
/// The namespaces whose requests components answer (XEP-0355).
pub const DELEGATION: &str = "urn:xmpp:delegation:2";
/// The permissions of privileged components (XEP-0356).
pub const PRIVILEGE: &str = "urn:xmpp:privilege:2";
