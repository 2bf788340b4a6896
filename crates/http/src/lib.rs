//! HTTP, on actix-web. [`PublicServer`] is for everybody. It serves files, pages, and the addresses for connecting.
//! [`HttpServer`] is for administrators: `/health` (the process runs), `/ready` (clients should connect here),
//! `/metrics` (the text format of Prometheus).
//!
//! [`HttpServer`] has a thread of its own and one worker. So a slow or hostile client never blocks an arbiter with
//! sessions. The number of connections is limited, and each step has a time limit. It uses plain HTTP without
//! authentication. Its address must only be reachable for administrators and their tools: the loopback, or a separate
//! network. A [`Source`] provides its answers. It knows nothing of users, and no label names one.
//!
//! The crate `net` handles TLS, WebSocket (RFC 7395) and BOSH sessions (XEP-0124). The crate `admin` has the API.

pub mod browser;
mod challenges;
pub mod limits;
mod metrics;
mod public;
mod server;
mod source;

pub use challenges::Challenges;
pub use metrics::{Kind, Metric};
pub use public::{
    AccessKey, Answering, Arriving, Asking, BoshRequests, Bucket, BucketError, Connection, Domain, Domains,
    Guest, GuestError, Invitations, Invited, PublicServer, ReadKey, RemovedAccounts, ResetLink, Resets,
    Share, Shares, Site, SlotCheck, UploadPlace, UploadSettings, Visit, check_bucket,
};
pub use public::{Files, FilesError, Holding, Ranking, UploadedFile};
pub use public::{Frame, Language, Operator, Pages};
pub use server::HttpServer;
pub use source::{Source, Told};
