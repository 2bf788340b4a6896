//! Bodies of the fuzz targets: plain functions that assert a property of any bytes.

use crate::control::{decode_reply, decode_request, encode_request};

/// Every line on the control socket gets an answer. A valid request is the same after it was encoded and decoded
/// again.
pub fn control(line: &[u8]) {
    if let Ok(request) = decode_request(line) {
        assert_eq!(decode_request(&encode_request(&request)), Ok(request));
    }
    // A reply is either read or an error. In both cases it is not trusted.
    let _ = decode_reply(line);
}
