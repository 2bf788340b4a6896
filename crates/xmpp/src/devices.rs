//! The forms of resourceparts, and the device that each stands for (`docs/decisions/0065-device-names.md`).
//!
//! | the client asks for | resourcepart | device |
//! |---|---|---|
//! | the resource `box` (RFC 6120 7.7) | `box` | `box` |
//! | the tag `box` (XEP-0386 3.2.1) | `box/ID` | `box` |
//! | nothing (RFC 6120 7.6) | `auto-ID` | `auto-ID`, which ends with its session |

use crate::Jid;

/// The characters of an id: twelve bytes in URL-safe Base64.
const ID_LENGTH: usize = 16;
/// The beginning of a resourcepart whose client has given no name.
const UNNAMED_PREFIX: &str = "auto-";

/// Makes a resource id of twelve bytes in URL-safe Base64. One in 2,000 lacks a case of letters, and gets both.
pub fn resource_id(encoded: String) -> String {
    if is_resource_id(&encoded) { encoded } else { format!("Aa{}", encoded.get(2..).unwrap_or_default()) }
}

/// True if the text has the form of the server's part of a resourcepart. It has letters of both cases, so a serial
/// number such as `70B3D57ED0001234` or `temperature-0001` is none.
pub fn is_resource_id(text: &str) -> bool {
    text.len() == ID_LENGTH
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
        && text.bytes().any(|byte| byte.is_ascii_uppercase())
        && text.bytes().any(|byte| byte.is_ascii_lowercase())
}

/// The resourcepart for a client that has given neither a resource nor a tag.
pub fn unnamed_resource(id: &str) -> String {
    format!("{UNNAMED_PREFIX}{id}")
}

/// True if the server has chosen this resourcepart for a client without a name.
pub fn is_unnamed_resource(resource: &str) -> bool {
    resource.strip_prefix(UNNAMED_PREFIX).is_some_and(is_resource_id)
}

/// The name of the device with this resourcepart: its tag if it has one, or else the whole resourcepart.
pub fn device_name(resource: &str) -> &str {
    match resource.rsplit_once('/') {
        Some((tag, id)) if !tag.is_empty() && is_resource_id(id) => tag,
        _ => resource,
    }
}

/// True if `name` is this resourcepart, or the [name of its device](device_name).
pub fn has_device_name(resource: &str, name: &str) -> bool {
    resource == name || device_name(resource) == name
}

/// The address with the tag in place of the resourcepart. `None` if it has no tag.
pub fn tag_address(jid: &Jid) -> Option<Jid> {
    let resource = jid.resource()?;
    let name = device_name(resource);
    if name == resource {
        return None;
    }
    jid.to_bare().with_resource(name).ok().map(Jid::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_id_of_the_server_is_left_out_of_a_name() {
        for (resource, name) in [
            ("box/rQ7Lwut0CcxW6-_a", "box"),
            ("floor-1/box/rQ7Lwut0CcxW6-_a", "floor-1/box"),
            ("box", "box"),
            ("floor-1/box", "floor-1/box"),
            ("lora/70B3D57ED0001234", "lora/70B3D57ED0001234"),
            ("hall/temperature-0001", "hall/temperature-0001"),
            ("/rQ7Lwut0CcxW6-_a", "/rQ7Lwut0CcxW6-_a"),
        ] {
            assert_eq!(device_name(resource), name);
        }
    }

    #[test]
    fn each_resource_that_the_server_chooses_is_recognised() {
        for encoded in ["rQ7Lwut0CcxW6-_a", "AAAAAAAAAAAAAAAA", "a000000000000000", "________________"] {
            assert!(is_unnamed_resource(&unnamed_resource(&resource_id(encoded.to_owned()))), "{encoded}");
        }
        assert_eq!(resource_id("rQ7Lwut0CcxW6-_a".to_owned()), "rQ7Lwut0CcxW6-_a");
        for chosen in ["LivingRoomSensor", "auto-7", "auto-70B3D57ED0001234"] {
            assert!(!is_unnamed_resource(chosen), "{chosen}");
        }
    }
}
