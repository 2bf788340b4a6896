//! Bodies of two fuzz targets. One reads the bytes as a stream, the other as an element.

use stentor_xml::{Element, Framer, XmlFrame, XmlLimits};

/// Limits so low that random input exceeds them.
const LIMITS: XmlLimits = XmlLimits {
    stanza_bytes_max: 512,
    depth_max: 6,
    attributes_max: 4,
    namespaces_max: 4,
    elements_max: 12,
    prefixed_bytes_max: 2_400,
};

/// Reads the bytes whole, byte by byte, and in two halves. The frames and the error must be the same. Each element
/// must be within the limits, and must stay the same when it is written and read again.
pub(crate) fn framer(data: &[u8]) {
    let whole = frames(std::iter::once(data));
    assert_eq!(whole, frames(data.chunks(1)));
    let middle = data.len() / 2;
    let (head, tail) = data.split_at(middle);
    assert_eq!(whole, frames([head, tail].into_iter()));
}

/// An accepted element stays the same when it is written and read again.
pub(crate) fn element(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let Ok(element) = Element::parse(text, "jabber:client") else { return };
    let mut written = String::new();
    element.write_to("urn:other", &mut written);
    assert_eq!(Element::parse(&written, "urn:other").as_ref(), Ok(&element), "{text} became {written}");
}

/// All frames from a framer, and its error.
fn frames<'a>(pieces: impl Iterator<Item = &'a [u8]>) -> Vec<String> {
    let mut framer = Framer::new(LIMITS);
    let mut found = Vec::new();
    for mut piece in pieces {
        loop {
            match framer.next(&mut piece) {
                Ok(Some(XmlFrame::Header(raw))) => found.push(format!("{raw:?}")),
                Ok(Some(XmlFrame::Element(raw))) => {
                    assert!(raw.bytes.len() <= LIMITS.stanza_bytes_max as usize);
                    found.push(format!("{raw:?}"));
                    round_trip(&raw.to_element());
                }
                Ok(Some(XmlFrame::End)) => found.push("end".to_owned()),
                Ok(None) => break,
                Err(error) => {
                    found.push(format!("{error:?}"));
                    return found;
                }
            }
        }
        assert!(piece.is_empty());
    }
    found
}

fn round_trip(element: &Element) {
    let mut written = String::new();
    element.write_to("", &mut written);
    assert_eq!(Element::parse(&written, "").as_ref(), Ok(element), "{written}");
}
