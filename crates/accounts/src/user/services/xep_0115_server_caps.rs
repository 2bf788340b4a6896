//! XEP-0115 Entity Capabilities, version 1.6.0, of the server itself: for its stream features (6.3), and for requests
//! about their meaning.

use super::xep_0030_disco::server_info;
use stentor_entity_core::HostProfile;
use stentor_entity_core::stanza::xep_0115_caps::verification_string;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::ns;

/// The URI that identifies the program. It is a URN and not a URL, because the project has no web site.
const NODE: &str = "urn:uuid:0cbb7b3b-4a89-49b0-bca8-2ab87ef29f51";

/// The host's capabilities as a stream feature.
pub fn server_caps(host: &HostProfile) -> Element {
    let caps = ElementBuilder::new("c", ns::CAPS).attr("hash", "sha-1").attr("node", NODE);
    caps.attr("ver", verification_string(server_info(host, |_| false))).build()
}

/// The node of requests about a host's capabilities (6.2).
pub(crate) fn server_node(host: &HostProfile) -> String {
    format!("{NODE}#{}", verification_string(server_info(host, |_| false)))
}
