//! SASL data as the text of XMPP elements: base64, with `=` for empty data (RFC 6120 6.4.2, 6.4.6).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::SaslFailure;
use crate::limits::{PROVIDER_MESSAGE_BYTES_MAX, PROVIDER_MESSAGE_TEXT_BYTES_MAX};

/// The data in `<auth/>`. `None` if there is no initial response. An empty response (`=`) is different.
///
/// # Errors
/// `incorrect-encoding` for anything but canonical base64 without white space (RFC 4648 section 4).
/// `malformed-request` if it is longer than any mechanism needs.
pub fn decode_initial(text: &str) -> Result<Option<Vec<u8>>, SaslFailure> {
    match text {
        "" => Ok(None),
        "=" => Ok(Some(Vec::new())),
        _ if text.len() > PROVIDER_MESSAGE_TEXT_BYTES_MAX => Err(SaslFailure::MalformedRequest),
        _ => match STANDARD.decode(text) {
            Ok(data) if data.len() > PROVIDER_MESSAGE_BYTES_MAX => Err(SaslFailure::MalformedRequest),
            Ok(data) => Ok(Some(data)),
            Err(_) => Err(SaslFailure::IncorrectEncoding),
        },
    }
}

/// The data in `<response/>`. Empty text and `=` both mean an empty response.
///
/// # Errors
/// As for [`decode_initial`].
pub fn decode_response(text: &str) -> Result<Vec<u8>, SaslFailure> {
    decode_initial(text).map(Option::unwrap_or_default)
}

/// The text of `<challenge/>`. It is empty for an empty challenge.
pub fn encode_challenge(data: &[u8]) -> String {
    STANDARD.encode(data)
}

/// The text of `<success/>` with additional data, which may be empty. Without additional data, `<success/>` has no
/// text.
pub fn encode_success(data: &[u8]) -> String {
    if data.is_empty() { "=".to_owned() } else { STANDARD.encode(data) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn initial_response_is_decoded_strictly() {
        let check = |text: &str, expected: Result<Option<&[u8]>, SaslFailure>| {
            assert_eq!(decode_initial(text), expected.map(|o| o.map(<[u8]>::to_vec)), "{text:?}");
        };
        check("", Ok(None));
        check("=", Ok(Some(b"")));
        check("AA==", Ok(Some(b"\0")));
        check("biws", Ok(Some(b"n,,")));
        check("==", Err(SaslFailure::IncorrectEncoding));
        check("AA", Err(SaslFailure::IncorrectEncoding)); // No padding.
        check("AB==", Err(SaslFailure::IncorrectEncoding)); // Bits beyond the data.
        check("AA==AA==", Err(SaslFailure::IncorrectEncoding));
        check(" biws", Err(SaslFailure::IncorrectEncoding));
        check("bi\nws", Err(SaslFailure::IncorrectEncoding));
        check("bi-_", Err(SaslFailure::IncorrectEncoding)); // The URL-safe alphabet.
        check("\0", Err(SaslFailure::IncorrectEncoding));
        check("\u{e9}", Err(SaslFailure::IncorrectEncoding));
        check(&"A".repeat(1 << 20), Err(SaslFailure::MalformedRequest));
        check(&STANDARD.encode([0; PROVIDER_MESSAGE_BYTES_MAX + 1]), Err(SaslFailure::MalformedRequest));
        assert!(decode_initial(&STANDARD.encode([0; PROVIDER_MESSAGE_BYTES_MAX])).is_ok());
    }

    #[test]
    fn both_forms_of_an_empty_response_decode() {
        assert_eq!(decode_response(""), Ok(Vec::new()));
        assert_eq!(decode_response("="), Ok(Vec::new()));
    }

    #[test]
    fn empty_success_is_encoded_as_equals_sign() {
        assert_eq!(encode_challenge(b""), "");
        assert_eq!(encode_challenge(b"n,,"), "biws");
        assert_eq!(encode_success(b""), "=");
        assert_eq!(encode_success(b"n,,"), "biws");
    }
}
