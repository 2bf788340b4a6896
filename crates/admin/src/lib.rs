//! Administration: everything that operators and backends can ask of a running server.
//!
//! Each request is an [`Operation`]: one struct, and one line in [`OPERATIONS`]. The command line, the HTTP API
//! and the ad-hoc commands are loops over that table. Every call passes [`AdminContext::dispatch`], which checks the
//! [`Caller`]'s rights and writes the audit log.
//!
//! # Guarantees
//!
//! - Callers from the network must first pass their quota on the member (`quotas.rs`).
//! - Only the server's own user and root may use the control socket.
//! - The API port has its own thread, is off until an address is configured, and uses TLS beyond loopback.
//!
//! # Folders
//!
//! | folder | subject |
//! |---|---|
//! | `operations/` | the table of operations, with a folder for each heading of the help (`docs/decisions/0029-operations.md`) |
//! | `operations/server/` | the server and the cluster |
//! | `operations/people/` | accounts, groups, invitations, contacts, devices and sessions |
//! | `operations/people/ban/` | the ban of addresses, and the removal of what they have sent |
//! | `operations/people/bulk/` | the input and the report of `user bulk` |
//! | `operations/people/erasure/` | the erasure of a person from rooms, other accounts, nodes and files |
//! | `operations/people/sheet/` | a spreadsheet as the list of a domain's people |
//! | `operations/people/table_plan/` | the plan by which a table changes people, for `user bulk` and `sheet import` |
//! | `operations/messages/` | rooms, archives, chats and files |
//! | `operations/moderation/` | reports, traces and the audit log |
//! | `operations/domains/` | domains, certificates and other servers |
//! | `operations/access/` | roles, tokens and links to the console |
//! | `operations/programs/` | what backends and scripts use |
//! | `operations/data/` | backups, import and export |
//! | `operations/shared/` | what several operations share, which imports none of them |
//! | `operations/shared/account_sheet/` | the header and the rows of a table of accounts or people |
//! | `inputs/` | the types of the operations' fields |
//! | `cli/` | the commands, which are derived from the table |
//! | `socket/` | the control socket, through which the commands reach the server |
//! | `listener/` | the administration port |
//! | `api/` | the HTTP API |
//! | `ad_hoc/` | the ad-hoc commands for XMPP clients (XEP-0133) |
//! | `name_index/` | the index by which `user search` finds people |
//! | `backups/` | the backups that the server makes on a schedule |
//! | `revocations/` | the record of revocations, and their replay after a restore |
//! | `undone/` | the deletions and sanctions between two backups |
//! | `upgrade/` | the format level of a cluster, and the job that finishes an upgrade |
//! | `monitor/` | the recent metrics of each member, and alerts |

mod ad_hoc;
mod administrators;
mod api;
mod audit;
mod audit_classes;
mod audit_index;
pub mod backups;
mod caller;
mod calls;
mod census;
pub mod cli;
mod context;
mod dispatch;
mod entry;
mod fields;
pub mod foreign;
mod form_receipts;
pub mod fuzz;
pub mod inputs;
mod json;
mod last_administrator;
pub mod limits;
pub mod listener;
mod listing;
mod logins;
mod message_ids;
pub mod monitor;
mod name_index;
mod node_errors;
mod on_behalf;
mod operation;
pub mod operations;
mod page_login;
pub mod qr;
mod quotas;
mod range;
mod rate_limits;
mod recovery_codes;
pub mod revocations;
pub mod second_factor;
pub mod socket;
pub mod spreadsheet;
mod submit;
mod target;
mod tokens;
pub mod undone;
pub mod upgrade;

pub use api::next_cursor;
pub use audit::{AuditEvent, AuditOutcome};
pub use audit_classes::AuditedCalls;
pub use caller::{AdminRole, Caller, CallerIdentity};
pub use census::AccountCensus;
pub use context::{AdminContext, ProcessControl, ServerPhase};
pub use entry::OperationEntry;
pub use fields::{FieldKind, InputField};
pub use form_receipts::RegistryFormReceipts;
pub use listing::{CursorPage, PageCursor};
pub use name_index::NameIndexQueue;
pub use operation::{
    Done, LastEntryCursor, Operation, OperationEffect, OperationMetadata, OperationResult, ResultPage,
};
pub use operations::OPERATIONS;
pub use page_login::OwnerLoginOutcome;
pub use quotas::{CallerQuotas, RequestPermits, read_body};
pub use stentor_entity_core::account_model::status::SelfRemovalError;
pub use stentor_entity_core::names;
pub use stentor_jobs::{ControlError, ControlErrorKind, people_plan};
use stentor_jobs::{
    certificates, domains, groups, item_pages, log_pages, members, providers, registry, requests, walk,
};
pub use stentor_runtime::PasswordOrigin;
pub use submit::SubmissionResult;
pub use target::OperationTarget;
pub use tokens::ApiToken;
