//! The limits of this crate, with their reasons.

/// The largest configuration file. This is enough for a thousand hosts.
pub const CONFIG_BYTES_MAX: u64 = 1 << 20;

/// The largest file of certificates or keys. A chain has a few KB, and a bundle of all public CAs 250 KB.
pub const PEM_BYTES_MAX: u64 = 1 << 20;

/// Revocation lists of one host: one for each CA, and some more for their intermediate CAs.
pub const CRLS_MAX: usize = 16;

/// Hosts in the file. Each start and each reload reads all their certificates. Further domains are stored.
pub const HOSTS_MAX: usize = 1_000;

/// Publish-subscribe services of one host. Its certificate has a name for each.
pub const PUBSUB_DOMAINS_MAX: usize = 16;

/// Profiles in the file. They are kinds of domains, such as the plans that a provider offers.
pub const PROFILES_MAX: usize = 100;

/// Webhooks, scripts or block lists in the file, for each kind. An event is stored once for each webhook that wants it.
pub const NAMED_SECTIONS_MAX: usize = 32;

/// The size of a script's file.
pub const SCRIPT_BYTES_MAX: usize = 512 * 1024;

/// Secrets of one webhook. Each signs every request, and a change of the secret needs two.
pub const WEBHOOK_SECRETS_MAX: usize = 4;

/// Accounts without rate limits. Each login and each published item searches the list.
pub(crate) const UNLIMITED_MAX: usize = 100;

/// Domains in each list of the configuration about other servers.
pub const DOMAIN_RULES_MAX: usize = 10_000;

/// Bytes in the path of a unix socket, without the final zero (`sun_path` of unix(7)). The ending of its temporary
/// name needs room too.
pub const SOCKET_PATH_BYTES_MAX: usize = 107 - SOCKET_TEMP_SUFFIX.len();

/// The ending of a control socket's name until its mode is set.
pub const SOCKET_TEMP_SUFFIX: &str = ".new";

/// The servers of one directory. A login may have to try each.
pub(crate) const LDAP_SERVERS_MAX: usize = 8;

/// A DN or a filter in the settings. The parser of filters recurses by their depth.
pub(crate) const LDAP_TEXT_BYTES_MAX: usize = 4_096;

/// The number of further domains of one component. For example, a bridge has one domain for people and one for rooms.
pub(crate) const COMPONENT_NAMES_MAX: usize = 16;
/// The number of connections of one component. An account detects duplicates from this many streams of one domain.
pub(crate) const COMPONENT_CONNECTIONS_MAX: u64 = 8;

/// The size of the operator's logo. It is part of each page for users.
pub const LOGO_BYTES_MAX: u64 = 100_000;
