//! The limits for LDAP, with their reasons.

use std::time::Duration;

use stentor_engine::Backoff;

/// Bytes of one message. OpenLDAP sends a group with all its members, and a DN has about 60 bytes.
pub(super) const MESSAGE_BYTES_MAX: usize = 32 << 20;

/// Bytes of the response to StartTLS, which no certificate authenticates.
pub(super) const START_TLS_BYTES_MAX: usize = 16 << 10;

/// Elements of one message. Each member of a group is one.
pub(super) const ELEMENTS_MAX: usize = 500_000;

/// Levels of one message. An entry has five.
pub(super) const DEPTH_MAX: usize = 16;

/// Entries that one page of a search asks for. OpenLDAP allows 500 by default, and Active Directory 1,000.
pub(super) const PAGE_ENTRIES: i32 = 500;

/// The timeout for one page of a listing. A filter without an index makes a large directory read all its entries.
pub(super) const PAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// The entries of one listing. Each takes some hundred bytes of memory during a round.
pub(super) const ENTRIES_MAX: usize = 2_000_000;

/// The pages of one search, and the ranges of one attribute. It ends a search whose server never names the last page.
pub(super) const PAGES_MAX: usize = 100_000;

/// The entries that may match one login name. More than one can, because directories compare names loosely.
pub(super) const MATCHES_MAX: usize = 100;

/// The names in one filter. Their entries stay below OpenLDAP's default size limit of 500.
pub(super) const FILTER_NAMES_MAX: usize = 100;

/// The members that are looked up one by one in a listing, because they may be nested groups.
pub(super) const LOOKUPS_MAX: usize = 200_000;

/// How long an idle connection may be reused. Firewalls drop idle connections without notifying either side.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long logins skip a server after each failure. Then one login tries it, and may have to wait for its timeout.
pub(super) const BREAKER_BACKOFF: Backoff = Backoff::from_millis(1_000, 30_000);
