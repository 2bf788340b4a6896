//! Calls to services that the operator names, such as a database, a directory, an identity provider or the receiver of a webhook.
//!
//! [`tls_client`] says whom such a connection trusts. [`HttpClient`] makes one request with a limit on its time and on
//! the size of its answer, or passes on a file in parts.

mod http;
mod limits;
mod public;
mod retry_after;
mod tls;

pub use http::{DestinationPolicy, HttpCallError, HttpClient, ResponseBody};
pub use hyper::{Method, Request, Response, StatusCode, Uri, header};
pub use public::is_public;
pub use retry_after::retry_after;
pub use tls::{tls_client, tls_client_for_any_name};
