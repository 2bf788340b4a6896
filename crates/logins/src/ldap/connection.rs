//! One connection to a directory server. It has no task of its own, so it ends when it is dropped.

use std::future::{pending, poll_fn};
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::task::Poll;

use futures_util::FutureExt as _;
use futures_util::future::try_join;
use ldap3::controls::{Control, ControlType, PagedResults};
use ldap3::{LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Scope, SearchOptions, StdStream};
use tokio::net::UnixStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::entry::LdapEntry;
use super::limits::{ENTRIES_MAX, MATCHES_MAX, PAGE_ENTRIES, PAGE_TIMEOUT, PAGES_MAX};
use super::results::{INVALID_DN, LIMIT_EXCEEDED, NO_SUCH_OBJECT, REFERRAL, SUCCESS, describe};
use super::url::LdapUrl;
use super::{ber, transport};

/// The name that asks for no attributes (RFC 4511 4.5.1.8).
pub(super) const NO_ATTRIBUTES: &[&str] = &["1.1"];

/// Why a server gave no trustworthy response.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum LdapCallError {
    /// The connection could not be made, or has ended.
    #[error("{0}")]
    Connection(String),
    /// The server would fail every request in this way.
    #[error("{0}")]
    Server(String),
    /// The server has failed this request.
    #[error("{0}")]
    Request(String),
}

impl From<io::Error> for LdapCallError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::InvalidData => Self::Server(error.to_string()),
            ErrorKind::UnexpectedEof => Self::Connection("the server has closed the connection".to_owned()),
            _ => Self::Connection(error.to_string()),
        }
    }
}

impl From<LdapError> for LdapCallError {
    fn from(error: LdapError) -> Self {
        match error {
            LdapError::Io { source } => source.into(),
            LdapError::OpSend { .. } | LdapError::ResultRecv { .. } | LdapError::EndOfStream => {
                io::Error::from(ErrorKind::UnexpectedEof).into()
            }
            other => Self::Request(other.to_string()),
        }
    }
}

/// The parameters of a search.
#[derive(Clone, Copy)]
pub(super) struct LdapSearch<'a> {
    pub(super) base: &'a str,
    pub(super) filter: &'a str,
    pub(super) attributes: &'a [&'a str],
}

/// How many entries a search expects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchSize {
    Few,
    /// The entries are fetched in pages (RFC 2696).
    Many,
}

/// A connection to a directory server. It has no task of its own, so dropping it closes it.
pub(super) struct LdapConnection {
    ldap: ldap3::Ldap,
    /// Reads and writes the socket while it is polled. It resolves only if the server sends something invalid.
    driver: Pin<Box<dyn Future<Output = LdapCallError> + Send>>,
}

impl LdapConnection {
    pub(super) async fn open(url: &LdapUrl, tls: Option<&TlsConnector>) -> Result<Self, LdapCallError> {
        let server = transport::connect(url, tls).await?;
        let (near, far) = UnixStream::pair()?;
        let settings = LdapConnSettings::new().set_std_stream(StdStream::Unix(far.into_std()?));
        let (connection, ldap) = LdapConnAsync::with_settings(settings, "ldapi://relay").await?;
        let driver = async move {
            // If the connection ends in any other way, the pending operation notices that by itself.
            match try_join(transport::relay(server, near), connection.drive().map(Ok)).await {
                Err(error) => error,
                Ok(_) => pending().await,
            }
        };
        Ok(Self { ldap, driver: Box::pin(driver.fuse()) })
    }

    /// A simple bind (RFC 4513 5.1).
    pub(super) async fn bind(&mut self, dn: &str, password: &str) -> Result<LdapResult, LdapCallError> {
        let mut ldap = self.ldap.clone();
        Ok(self.drive(ldap.simple_bind(dn, password)).await??)
    }

    /// Passes each entry below the base to `take`.
    ///
    /// # Errors
    /// The server has not confirmed that these are all entries.
    pub(super) async fn search(
        &mut self,
        search: LdapSearch<'_>,
        size: SearchSize,
        mut take: impl FnMut(LdapEntry),
    ) -> Result<(), LdapCallError> {
        let failed =
            |why: String| LdapCallError::Request(format!("the search below {} failed: {why}", search.base));
        let mut cookie = Vec::new();
        let mut left = if size == SearchSize::Few { MATCHES_MAX } else { ENTRIES_MAX };
        for _ in 0..PAGES_MAX {
            let mut ldap = self.ldap.clone();
            if size == SearchSize::Many {
                ldap.with_controls(PagedResults { size: PAGE_ENTRIES, cookie });
            }
            let result = self.page(ldap, search, Scope::Subtree, &mut left, &mut take).await?;
            if result.rc != SUCCESS {
                return Err(failed(describe(&result)));
            }
            cookie = next_page(&result.ctrls).ok_or_else(malformed)?;
            if cookie.is_empty() {
                return Ok(());
            }
        }
        Err(failed(format!("it has more than {PAGES_MAX} pages")))
    }

    /// True if the server shows at least one such entry.
    pub(super) async fn finds_any(&mut self, search: LdapSearch<'_>) -> Result<bool, LdapCallError> {
        let mut ldap = self.ldap.clone();
        let mut left = ENTRIES_MAX;
        ldap.with_search_options(SearchOptions::new().sizelimit(1));
        let result = self.page(ldap, search, Scope::Subtree, &mut left, &mut drop).await?;
        Ok(left < ENTRIES_MAX || result.rc == LIMIT_EXCEEDED)
    }

    /// The entry whose DN is the search's base. `None` if this server does not have it, or the filter does not match it.
    pub(super) async fn read(&mut self, search: LdapSearch<'_>) -> Result<Option<LdapEntry>, LdapCallError> {
        let dn = search.base;
        let mut found = None;
        let result = self
            .page(self.ldap.clone(), search, Scope::Base, &mut 1, &mut |entry| found = Some(entry))
            .await?;
        match result.rc {
            SUCCESS | NO_SUCH_OBJECT | INVALID_DN | REFERRAL => Ok(found),
            _ => Err(LdapCallError::Request(format!("{dn} cannot be read: {}", describe(&result)))),
        }
    }

    /// One request. `ldap` is a copy of the handle, with the controls and options for it.
    async fn page(
        &mut self,
        mut ldap: ldap3::Ldap,
        LdapSearch { base, filter, attributes }: LdapSearch<'_>,
        scope: Scope,
        left: &mut usize,
        take: &mut impl FnMut(LdapEntry),
    ) -> Result<LdapResult, LdapCallError> {
        let attributes: Vec<String> =
            attributes.iter().filter(|name| !name.is_empty()).map(|name| (*name).to_owned()).collect();
        let page = async {
            let mut stream = ldap.streaming_search(base, scope, filter, attributes).await?;
            while let Some(item) = stream.next().await? {
                // Active Directory refers to its other partitions in every search from its root.
                if item.is_ref() || item.is_intermediate() {
                    continue;
                }
                let too_many =
                    || LdapCallError::Request(format!("too many entries below {base} match {filter}"));
                *left = left.checked_sub(1).ok_or_else(too_many)?;
                take(LdapEntry::parse(item.0).ok_or_else(malformed)?);
            }
            Ok(stream.finish().await)
        };
        let late = |_| LdapCallError::Server(format!("a search got no response within {PAGE_TIMEOUT:?}"));
        timeout(PAGE_TIMEOUT, self.drive(page)).await.map_err(late)??
    }

    async fn drive<T>(&mut self, operation: impl Future<Output = T>) -> Result<T, LdapCallError> {
        let mut operation = pin!(operation);
        let driver = &mut self.driver;
        catch_panic(poll_fn(|context| match driver.as_mut().poll(context) {
            Poll::Ready(error) => Poll::Ready(Err(error)),
            Poll::Pending => operation.as_mut().poll(context).map(Ok),
        }))
        .await?
    }
}

/// `ldap3` panics on some malformed responses. This turns such a panic into a server error.
async fn catch_panic<T>(work: impl Future<Output = T>) -> Result<T, LdapCallError> {
    let mut work = pin!(work);
    poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
        Ok(poll) => poll.map(Ok),
        Err(_) => Poll::Ready(Err(malformed())),
    })
    .await
}

pub(super) fn malformed() -> LdapCallError {
    LdapCallError::Server("the response is not valid LDAP".to_owned())
}

/// The cookie for the next page. It is empty after the last page. `None` if the control is malformed.
fn next_page(controls: &[Control]) -> Option<Vec<u8>> {
    let paging = controls.iter().find(|control| matches!(control.0, Some(ControlType::PagedResults)));
    let Some(Control(_, paging)) = paging else { return Some(Vec::new()) };
    ber::parse(paging.val.as_deref()?)?.expect_constructed()?.into_iter().nth(1)?.expect_primitive()
}
