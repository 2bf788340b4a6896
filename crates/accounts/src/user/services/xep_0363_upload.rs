//! XEP-0363 HTTP File Upload, version 1.2.0: the upload service of a host, and the slots that it gives to the host's
//! accounts. The HTTP server has the files. Purposes (5) are optional, and none is announced: every file is stored
//! like one in a message.

use super::xep_0030_disco::no_items;
use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, require_get};
use std::sync::Arc;
use stentor_entity_core::stanza::xep_0115_caps::with_features;
use stentor_upload::{UploadSlot, percent_encode};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{StanzaCondition, StanzaError, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    requests: &[
        (IqTarget::Uploads, ns::DISCO_INFO, |user, request, _| disco_info(user, request)),
        (IqTarget::Uploads, ns::DISCO_ITEMS, no_items),
        (IqTarget::Uploads, ns::UPLOAD, |user, request, _| slot(user, request)),
    ],
    ..ProtocolFeature::named("XEP-0363", "HTTP File Upload (without the optional upload purposes)", "1.2.0")
};

/// Bytes of a file's name: as many as the file systems of its recipients allow. A longer one loses its beginning,
/// since its end has the type of the file.
const NAME_BYTES_MAX: usize = 255;

/// 3: the identity, features and limit of the service.
fn disco_info(user: &User, request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    if request.payload.attribute("node").is_some() {
        return Err(StanzaCondition::ItemNotFound.into());
    }
    let (served, _) = user.hosts.uploads(request.to_domain).ok_or(StanzaCondition::ItemNotFound)?;
    let bytes_max = served.profile.uploads.file_bytes_max;
    let query = ElementBuilder::new("query", ns::DISCO_INFO).open("identity", ns::DISCO_INFO);
    let query = query.attr("category", "store").attr("type", "file").attr("name", "HTTP File Upload").close();
    let query = with_features(query, [ns::DISCO_INFO, ns::DISCO_ITEMS, ns::UPLOAD]);
    let query = query.open("x", ns::DATA_FORMS).attr("type", "result").open("field", ns::DATA_FORMS);
    let query = query.attr("var", "FORM_TYPE").attr("type", "hidden").open("value", ns::DATA_FORMS);
    let query =
        query.text(ns::UPLOAD).close().close().open("field", ns::DATA_FORMS).attr("var", "max-file-size");
    Ok(HandlerResponse::Payload(query.open("value", ns::DATA_FORMS).text(&bytes_max.to_string()).build()))
}

/// 4: responds to a request for an upload slot.
fn slot(user: &mut User, request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    let hosts = Arc::clone(&user.hosts);
    let (served, web) = hosts.uploads(request.to_domain).ok_or(StanzaCondition::ItemNotFound)?;
    let host = &*served.host.domain;
    let bytes_max = served.profile.uploads.file_bytes_max;
    let is_component =
        || hosts.components.get(request.from.domain()).is_some_and(|component| *component.host == *host);
    if request.from.domain() != host && !is_component() {
        return Err(StanzaCondition::Forbidden.into());
    }
    let payload = &request.payload;
    let bytes =
        payload.attribute("size").and_then(|size| size.trim().parse::<u64>().ok()).filter(|size| *size > 0);
    let (Some(bytes), Some(name)) = (bytes, payload.attribute("filename").and_then(file_name)) else {
        let text = "A file needs a name, and a size of at least one byte.";
        return Err(StanzaError::new(StanzaCondition::BadRequest).with_text(text));
    };
    if bytes > bytes_max {
        return Err(too_large(bytes_max));
    }
    if !hosts.upload_space.admit(bytes, 0) {
        // 6: a temporary error, as for a quota.
        let text = "The server does not have enough storage space for this file. Try again later, or tell the \
             administrator.";
        return Err(StanzaError::new(StanzaCondition::ResourceConstraint).with_text(text));
    }
    // The number is unique: the count starts again only with a new user, and so with new attachments. A component has
    // none. Bridges upload pictures for themselves, or in a user's name (XEP-0356).
    let attachment = user.client_of(request).map_or(0, |resource| resource.attachment);
    let account = if request.from.bare() == user.jid.as_str() { user.account.as_ref() } else { None };
    let generation = account.map(|account| account.generation().number());
    let number = UploadSlot::number(attachment, user.pending_iqs.next_number(), generation);
    let slot = UploadSlot {
        account: request.from.to_bare().as_str().to_owned(),
        bytes,
        issued_at: request.now.unix,
        number,
    };
    let url = format!("{}/upload/{}/{name}", web.url_of(host), slot.name(&web.key));
    let put = format!("{url}?slot={}", slot.ticket());
    let slot = ElementBuilder::new("slot", ns::UPLOAD).open("put", ns::UPLOAD).attr("url", &put).close();
    Ok(HandlerResponse::Payload(slot.open("get", ns::UPLOAD).attr("url", &url).build()))
}

/// 6: the error for a file that is too large.
fn too_large(bytes_max: u64) -> StanzaError {
    StanzaError::new(StanzaCondition::NotAcceptable)
        .with_text(format!("File too large. The maximum file size is {bytes_max} bytes."))
        .with_application(format!(
            "<file-too-large xmlns='{}'><max-file-size>{bytes_max}</max-file-size></file-too-large>",
            ns::UPLOAD
        ))
}

/// A file's name as the last segment of a URL (RFC 3986 3.3).
fn file_name(given: &str) -> Option<String> {
    let name = given.rsplit(['/', '\\']).next().unwrap_or_default().trim();
    let start = name.ceil_char_boundary(name.len().saturating_sub(NAME_BYTES_MAX));
    let escaped = percent_encode(name.get(start..).unwrap_or_default());
    // One or two dots alone would mean another folder.
    (!escaped.trim_matches('.').is_empty()).then_some(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_name_is_encoded_for_the_address() {
        let check = |given: &str, expected: Option<&str>| {
            assert_eq!(file_name(given).as_deref(), expected, "{given}")
        };
        check("très cool.jpg", Some("tr%C3%A8s%20cool.jpg"));
        check("pictures/2026/a.png", Some("a.png"));
        check("C:\\a.png", Some("a.png"));
        check("a?b#c%.png", Some("a%3Fb%23c%25.png"));
        for nothing in ["", " ", ".", "..", "a/"] {
            check(nothing, None);
        }
        assert_eq!(file_name(&"я".repeat(100)), Some("%D1%8F".repeat(100)));
        let long = "é".repeat(200) + ".jpg";
        assert!(file_name(&long).is_some_and(|name| name.ends_with("%C3%A9.jpg")));
    }
}
