//! The `presence` command: clients change their presence, and the server sends each change to all contacts in the
//! mesh.

use std::io::Write;

use crate::check::StanzaTag;
use crate::element;
use crate::fanout::FanoutChannel;
use crate::link::ClientError;
use crate::mesh::ContactMesh;
use crate::run::LoadRun;

/// Presence updates, which the server delivers to a client's contacts.
pub(crate) struct PresenceFanout;

impl FanoutChannel for PresenceFanout {
    // RFC 6121 4.4.2: the server sends a client's presence back to it, but that is no delivery to a contact.
    const REACHES_SENDER: bool = false;

    async fn set_up(&mut self, mesh: &mut ContactMesh, run: &LoadRun) -> Result<(), ClientError> {
        mesh.log_in(run).await
    }

    fn write(&self, stanza_tag: StanzaTag, out: &mut Vec<u8>) {
        let show = if stanza_tag.n.is_multiple_of(2) { "<show>away</show>" } else { "" };
        let _ = write!(out, "<presence>{show}<status>{stanza_tag}</status></presence>");
    }

    fn identity(text: &str) -> Option<StanzaTag> {
        if element::name(text) != "presence" {
            return None;
        }
        element::text(text, "status").and_then(StanzaTag::parse)
    }
}
