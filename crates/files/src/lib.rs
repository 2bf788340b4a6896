//! Reads the files that operators name: the configuration, certificates, keys, revocation lists, passwords, backups.
//!
//! A file gives the same result whichever program saved it: with a byte-order mark, also in UTF-16, with the line ends of
//! Windows or with none. A file that cannot be read gives an error with the reason. An error never quotes a file,
//! which may hold a secret.
//!
//! Code that creates a file or a folder syncs its name with the functions in `durable.rs`.
//!
//! [`unix_time`] reads the wall clock. It is here because most crates that do I/O depend on this one.

mod binary;
mod clock;
mod durable;
mod pem;
mod secret;
mod text;

pub use binary::read_binary;
pub use clock::{estimate_time, system_time, unix_time};
pub use durable::{create_folder, sync_folder, sync_name, sync_tree};
pub use pem::{PemError, certificates, normalize_pem, private_key, revocation_lists};
pub use secret::{SecretLine, parse_secret_line, unquoted};
pub use text::{FileText, read, text_reader};
