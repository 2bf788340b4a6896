//! Calls to services that the operator names, such as a database, a directory, an identity provider or the receiver of a webhook.
//!
//! [`tls_client`] decides which certificates such a connection trusts. [`HttpClient`] makes one request with a timeout
//! and a limit on the size of the response, or streams a file.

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
