//! Addresses (RFC 7622). An address is prepared once, when it is parsed, and then only compared byte by byte.
//! A part that RFC 7622 refuses is still accepted if the older RFC 6122 allows it, as other servers do.
//!
//! All copies of an address share one allocation, in any of the three types. Cloning only increments a count. The
//! bare address of a full one is a shorter view of the same text.

mod address;
mod ascii;
mod bidi;
mod case;
mod context;
mod domain;
mod precis;
mod prepare;
mod stringprep;

use address::JidRepr;
use std::borrow::{Borrow, Cow};
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;

pub use self::stringprep::folded;
pub use case::lowercase;
pub use prepare::{
    PasswordError, legacy_localpart, nickname_comparison_key, prepare_localpart, prepare_password,
    prepare_resourcepart,
};

/// Any address: `domain` or `local@domain`, with or without `/resource`.
#[derive(Clone)]
pub struct Jid(JidRepr);

/// An address without a resource. If it is derived from a `Jid` or `FullJid`, it shares their allocation.
#[derive(Clone)]
pub struct BareJid(JidRepr);

/// An address with a resource.
#[derive(Clone)]
pub struct FullJid(JidRepr);

/// The invalid part of an address. The error is `jid-malformed` (RFC 6120 8.3.3.8), or `improper-addressing` in a
/// stream header (4.9.3.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JidError {
    /// The localpart (RFC 7622 3.3).
    #[error("the localpart is empty, too long or has a character that is not allowed")]
    Local,
    /// The domainpart (RFC 7622 3.2).
    #[error("the domainpart is empty, too long or not a domain name or IP address")]
    Domain,
    /// The resourcepart (RFC 7622 3.4). Also a resourcepart that must be absent or present.
    #[error("the resourcepart is empty, too long or has a character that is not allowed")]
    Resource,
}

impl Jid {
    /// Parses an address and prepares it (PRECIS, IDNA).
    ///
    /// # Errors
    /// The first invalid part, in the order domainpart, localpart, resourcepart.
    pub fn parse(text: &str) -> Result<Self, JidError> {
        JidRepr::parse(text).map(Self)
    }

    /// The whole address, prepared.
    #[inline]
    pub fn as_str(&self) -> &str {
        self.0.whole()
    }

    /// The localpart, if there is one.
    #[inline]
    pub fn local(&self) -> Option<&str> {
        self.0.local()
    }

    /// The domainpart.
    #[inline]
    pub fn domain(&self) -> &str {
        self.0.domain()
    }

    /// The resourcepart, if there is one.
    #[inline]
    pub fn resource(&self) -> Option<&str> {
        self.0.resource()
    }

    /// The address without its resourcepart, as text.
    #[inline]
    pub fn bare(&self) -> &str {
        self.0.bare()
    }

    /// True if the JID has no resourcepart.
    #[inline]
    pub fn is_bare(&self) -> bool {
        self.0.resource().is_none()
    }

    /// True if the JID is known to need no escapes in an attribute.
    pub(crate) fn is_plain(&self) -> bool {
        self.0.is_plain()
    }

    /// The bare address. It shares the allocation.
    pub fn to_bare(&self) -> BareJid {
        BareJid(self.0.clone())
    }

    /// Converts it to the bare address.
    pub fn into_bare(self) -> BareJid {
        BareJid(self.0)
    }

    /// The full address, if it has a resourcepart. It shares the allocation.
    pub fn to_full(&self) -> Option<FullJid> {
        (!self.is_bare()).then(|| FullJid(self.0.clone()))
    }
}

impl BareJid {
    /// Like [`Jid::parse`], for an address without a resource.
    ///
    /// # Errors
    /// As for [`Jid::parse`]. [`JidError::Resource`] if the address has a resourcepart.
    pub fn parse(text: &str) -> Result<Self, JidError> {
        let jid_repr = JidRepr::parse(text)?;
        if jid_repr.resource().is_some() { Err(JidError::Resource) } else { Ok(Self(jid_repr)) }
    }

    /// Prepares the parts, and joins them.
    ///
    /// # Errors
    /// The first invalid part.
    pub fn new(local: Option<&str>, domain: &str) -> Result<Self, JidError> {
        JidRepr::from_parts(local, domain, None).map(Self)
    }

    /// The address, prepared.
    #[inline]
    pub fn as_str(&self) -> &str {
        self.0.bare()
    }

    /// The localpart, if there is one.
    #[inline]
    pub fn local(&self) -> Option<&str> {
        self.0.local()
    }

    /// The domainpart.
    #[inline]
    pub fn domain(&self) -> &str {
        self.0.domain()
    }

    /// The address of the domain.
    pub fn to_domain(&self) -> Self {
        Self(self.0.to_domain())
    }

    /// Converts the address to a `Jid`. It shares the allocation, unless the allocation also holds a resourcepart.
    pub fn to_jid(&self) -> Jid {
        Jid(self.0.to_bare())
    }

    /// Adds a resource, which is prepared first (RFC 7622 3.4).
    ///
    /// # Errors
    /// [`JidError::Resource`].
    pub fn with_resource(&self, resource: &str) -> Result<FullJid, JidError> {
        let resource = prepare_resourcepart(resource)?;
        Ok(FullJid(self.0.with_resource(&resource)))
    }
}

impl FullJid {
    /// Like [`Jid::parse`], for an address with a resource.
    ///
    /// # Errors
    /// As for [`Jid::parse`]. [`JidError::Resource`] if the address has no resourcepart.
    pub fn parse(text: &str) -> Result<Self, JidError> {
        Jid::parse(text)?.to_full().ok_or(JidError::Resource)
    }

    /// The whole address, prepared.
    #[inline]
    pub fn as_str(&self) -> &str {
        self.0.whole()
    }

    /// The localpart, if there is one.
    #[inline]
    pub fn local(&self) -> Option<&str> {
        self.0.local()
    }

    /// The domainpart.
    #[inline]
    pub fn domain(&self) -> &str {
        self.0.domain()
    }

    /// The resourcepart.
    #[inline]
    pub fn resource(&self) -> &str {
        self.0.resource().unwrap_or_default()
    }

    /// The address without its resourcepart, as text.
    #[inline]
    pub fn bare(&self) -> &str {
        self.0.bare()
    }

    /// The bare address. It shares the allocation.
    pub fn to_bare(&self) -> BareJid {
        BareJid(self.0.clone())
    }

    /// Converts the address to a `Jid`. It shares the allocation.
    pub fn to_jid(&self) -> Jid {
        Jid(self.0.clone())
    }
}

/// Prepares a domainpart (RFC 7622 3.2): U-labels in lower case, without a final dot. IP addresses get their standard
/// form.
///
/// # Errors
/// [`JidError::Domain`].
pub fn prepare_domainpart(domain: &str) -> Result<Cow<'_, str>, JidError> {
    domain::prepare(domain)
}

// All three types compare, hash and print like their text. So a map with one of them as key can be searched by a
// `&str`.
macro_rules! as_text {
    ($($t:ty),*) => { $(
        impl PartialEq for $t {
            fn eq(&self, other: &Self) -> bool {
                self.as_str() == other.as_str()
            }
        }
        impl Eq for $t {}
        impl PartialOrd for $t {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }
        impl Ord for $t {
            fn cmp(&self, other: &Self) -> Ordering {
                self.as_str().cmp(other.as_str())
            }
        }
        impl Hash for $t {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.as_str().hash(state);
            }
        }
        impl Borrow<str> for $t {
            fn borrow(&self) -> &str {
                self.as_str()
            }
        }
        impl AsRef<str> for $t {
            fn as_ref(&self) -> &str {
                self.as_str()
            }
        }
        impl FromStr for $t {
            type Err = JidError;

            fn from_str(text: &str) -> Result<Self, JidError> {
                Self::parse(text)
            }
        }
        impl fmt::Display for $t {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }
        impl fmt::Debug for $t {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self.as_str(), f)
            }
        }
    )* }
}
as_text!(Jid, BareJid, FullJid);

impl From<BareJid> for Jid {
    fn from(jid: BareJid) -> Self {
        Self(jid.0.into_bare())
    }
}

impl<T: Clone + Into<Self>> From<&T> for Jid {
    fn from(jid: &T) -> Self {
        jid.clone().into()
    }
}

impl From<FullJid> for Jid {
    fn from(jid: FullJid) -> Self {
        Self(jid.0)
    }
}

impl PartialEq<str> for Jid {
    fn eq(&self, other: &str) -> bool {
        self.as_str() == other
    }
}

impl PartialEq<BareJid> for Jid {
    fn eq(&self, other: &BareJid) -> bool {
        self.as_str() == other.as_str()
    }
}

impl PartialEq<FullJid> for Jid {
    fn eq(&self, other: &FullJid) -> bool {
        self.as_str() == other.as_str()
    }
}
