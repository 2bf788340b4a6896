//! HTTP, on actix-web. [`PublicHttpServer`] is for everybody. It serves files, pages, and the connection endpoints.
//! [`PlainHttpServer`] is for administrators: `/health` (the process runs), `/ready` (clients should connect here),
//! `/metrics` (the text format of Prometheus).
//!
//! [`PlainHttpServer`] has a thread of its own and one worker. So a slow or hostile client never blocks an arbiter with
//! sessions. The number of connections is limited, and each step has a time limit. It uses plain HTTP without
//! authentication. Its address must only be reachable for administrators and their tools: the loopback, or a separate
//! network. An [`OpsSource`] provides its responses. It knows nothing of users, and no label names one.
//!
//! The crate `net` handles TLS, WebSocket (RFC 7395) and BOSH sessions (XEP-0124). The crate `admin` has the API.
//!
//! The public server also has its own threads, so web requests never delay sessions. A route is one file and one line.
//! The crate knows no users: a signed permission says what may be uploaded. Uploaded files are in a folder or in an S3
//! bucket (`docs/decisions/0021-s3.md`). The server for administrators is off until an address is configured.

pub mod browser;
mod challenges;
pub mod forms;
pub mod limits;
mod metrics;
mod public;
mod server;
mod source;

pub use challenges::AcmeChallengeSource;
pub use metrics::{Metric, MetricKind};
pub use public::{
    AccessKeyReader, AccountFileUsage, AccountLinkError, AccountLinkFuture, BoshHandler, BoshResponseFuture,
    BucketError, ConnectionFactory, ConnectionPurpose, CopiedFiles, DeletedFiles, ExtraRoutes, HttpIo,
    InvitationBackend, InvitationDetails, OperatorBranding, PageLanguage, PageLayout, PasswordResetBackend,
    PasswordResetRequest, PublicHttpServer, PublicSite, RemovedAccountLookup, S3AccessKey, S3Bucket,
    SignupRequest, SiteDomain, SiteDomainSource, UploadAdmin, UploadAdminError, UploadExpiryTime,
    UploadLocation, UploadQuota, UploadQuotaSource, UploadSettings, UploadSlotCheck, UploadedFile,
    UsageRanking, check_bucket, copy_to_bucket, stored_file_name,
};
pub use server::PlainHttpServer;
pub use source::{LocalFuture, OpsSource};
