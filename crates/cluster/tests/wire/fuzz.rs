//! Body of a fuzz target. The bytes are frames from another member.

use crate::counting::counted;
use bytes::{Bytes, BytesMut};
use stentor_cluster::wire::{Frame, FrameClass, LinkHello, WireError, WireVersion, encode};

/// Limit on the memory that decoding may hold, for each byte of the frame. The shortest stanza has 9 bytes. It
/// becomes an element of a growing list, with its own index and text.
const HELD_PER_BYTE: usize = 192;
/// Memory that decoding may hold in addition, for any frame.
const HELD: usize = 8 * 1024;

/// Bytes of a frame before its body.
const HEADER: usize = 6;

/// Reads the bytes as frames that follow each other, and then as one frame, whatever length it claims. Returns the
/// kinds that were decoded. Checks that:
///
/// - an invalid frame gives the right error,
/// - a decoded frame can be encoded again, with the same kind and content,
/// - decoding holds little more memory than the bytes need.
pub(crate) fn wire(bytes: &[u8]) -> Vec<u8> {
    let mut kinds = Vec::new();
    greeting(bytes);
    let mut input = BytesMut::from(bytes);
    while let Ok(Some(frame)) = Frame::read(&mut input) {
        assert_eq!(frame.bytes(), HEADER + frame.body.len());
        kinds.extend(check(&frame));
    }
    if let (Some(kind), Some(body)) = (bytes.get(HEADER - 1), bytes.get(HEADER..)) {
        let frame = Frame { version: WireVersion::V2, kind: *kind, body: Bytes::copy_from_slice(body) };
        kinds.extend(check(&frame));
        let length = u32::try_from(body.len() + 2).unwrap().to_be_bytes();
        greeting(&[&length[..], &[2, *kind], body].concat());
    }
    kinds
}

/// Decodes a frame. Returns its kind, or `None` if it is invalid.
fn check(frame: &Frame) -> Option<u8> {
    let (decoded, _, held) = counted(|| frame.decode());
    assert!(held <= HELD + HELD_PER_BYTE * frame.body.len(), "{held} bytes for {}", frame.body.len());
    let payload = match decoded {
        Ok(payload) => payload,
        Err(WireError::UnknownKind(kind)) => {
            assert_eq!(kind, frame.kind);
            return None;
        }
        Err(WireError::Malformed(_)) => return None,
        Err(other) => panic!("{other:?}"),
    };
    assert_ne!(frame.class(), FrameClass::Control, "{payload:?}");
    let again = encode(WireVersion::V2, &payload).unwrap();
    let frame_again = again.clone().into_frame();
    assert_eq!(frame_again.kind, frame.kind, "{payload:?}");
    let payload_again = frame_again.decode().unwrap();
    assert_eq!(
        encode(WireVersion::V2, &payload_again).unwrap(),
        again,
        "{payload:?}, then {payload_again:?}"
    );
    Some(frame.kind)
}

/// Checks that a greeting stays the same when it is encoded and read again.
fn greeting(bytes: &[u8]) {
    let (read, _, held) = counted(|| LinkHello::read(&mut BytesMut::from(bytes)));
    assert!(held <= HELD + 4 * bytes.len(), "{held} bytes for {}", bytes.len());
    if let Ok(Some(hello)) = read {
        let mut again = BytesMut::from(&hello.encode().unwrap().bytes()[..]);
        assert_eq!(LinkHello::read(&mut again), Ok(Some(hello)));
    }
}
