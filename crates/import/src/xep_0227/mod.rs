//! XEP-0227 Portable Import/Export Format, version 1.1.
//!
//! It has no place for rooms, nodes of services, push registrations or files. An export of this server has them in its
//! own namespace (3): `<room/>` and `<node/>` in a host, and records as JSON in `<data/>`. Prosody and ejabberd cannot
//! load that, so `peers.rs` writes for them.

mod account_names;
mod addresses;
mod document;
mod legacy_forms;
mod peers;
mod read;
mod write;

pub use peers::ExportTarget;
pub(crate) use read::{read_file, read_folder};
pub use write::{FILES, write_export, write_personal_export};

const PIE: &str = "urn:xmpp:pie:0";
const SCRAM: &str = "urn:xmpp:pie:0#scram";
const ARCHIVE: &str = "urn:xmpp:pie:0#mam";
const OWN: &str = "urn:stentor:export:1";
const ROSTER: &str = "jabber:iq:roster";
const PRIVATE: &str = "jabber:iq:private";
const PRIVACY: &str = "jabber:iq:privacy";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const PUBSUB_OWNER: &str = "http://jabber.org/protocol/pubsub#owner";
const FORMS: &str = "jabber:x:data";
const MAM: &str = "urn:xmpp:mam:2";
const FORWARD: &str = "urn:xmpp:forward:0";
