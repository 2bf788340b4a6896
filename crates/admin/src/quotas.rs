//! The quota that each network caller gets on a cluster member: a request rate, and permits for calls in flight.
//!
//! All tokens and accounts that are limited to one domain are one *tenant*, and share one quota. The API, the console
//! and ad-hoc commands draw from the same quotas.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use actix_web::web::Payload;
use futures_util::StreamExt as _;

use crate::limits::{
    CONCURRENT_CALLS_MAX, CONCURRENT_DOWNLOADS_MAX, CONCURRENT_LARGE_CALLS_MAX, SMALL_BODY_BYTES_MAX,
};
use crate::rate_limits::ApiRateLimits;
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// The rate limits and permit pools of one cluster member.
pub struct CallerQuotas {
    pub(crate) rate_limits: ApiRateLimits,
    calls: Arc<CallPermitPool>,
    large_calls: Arc<CallPermitPool>,
    downloads: Arc<CallPermitPool>,
    /// Serialises the checks of second factors, so that each wrong code is counted.
    pub(crate) totp_lock: tokio::sync::Mutex<()>,
    /// Serialises the operations that take an administrator away, so that two of them cannot take the last two.
    pub(crate) administrators_lock: tokio::sync::Mutex<()>,
}

impl CallerQuotas {
    /// Creates quotas in which each token and each tenant has this rate.
    pub fn new(requests_per_second: u64) -> Self {
        let calls = CallPermitPool::new(CONCURRENT_CALLS_MAX);
        let large_calls = CallPermitPool::new(CONCURRENT_LARGE_CALLS_MAX);
        Self {
            rate_limits: ApiRateLimits::new(requests_per_second),
            calls,
            large_calls,
            downloads: CallPermitPool::new(CONCURRENT_DOWNLOADS_MAX),
            totp_lock: tokio::sync::Mutex::default(),
            administrators_lock: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the permit for a download that lasts as long as the browser reads it.
    pub(crate) fn admit_download(&self, caller: &Caller) -> OperationResult<CallPermit> {
        let busy = || ControlError::too_many_requests("too many downloads are in progress; try again later");
        self.downloads.try_acquire(caller).ok_or_else(busy)
    }

    /// Changes the rate of each token and each tenant.
    pub fn set_rate(&self, requests_per_second: u64) {
        self.rate_limits.set_rate(requests_per_second);
    }
}

/// A fixed number of permits, and how many of them each holder has.
#[derive(Debug)]
struct CallPermitPool {
    size: usize,
    held: Mutex<HashMap<String, usize>>,
}

/// A permit from a pool. Dropping it releases it.
#[derive(Debug)]
pub(crate) struct CallPermit {
    pool: Arc<CallPermitPool>,
    holder: String,
}

/// The permits that one call holds.
#[derive(Debug)]
pub struct RequestPermits {
    _permit: CallPermit,
    large_calls: Arc<CallPermitPool>,
    large: OnceLock<CallPermit>,
}

impl CallPermitPool {
    fn new(size: usize) -> Arc<Self> {
        Arc::new(Self { size, held: Mutex::default() })
    }

    /// Grants a permit if the caller holds fewer than are free. Tenants must leave a quarter of the pool to others.
    fn try_acquire(self: &Arc<Self>, caller: &Caller) -> Option<CallPermit> {
        let holder = caller.quota_key();
        let mut held = self.held.lock();
        let reserved = if caller.domain.is_some() { self.size.div_ceil(4) } else { 0 };
        let free = self.size.saturating_sub(reserved + held.values().sum::<usize>());
        let own = held.get(&holder).copied().unwrap_or_default();
        if own >= free {
            return None;
        }
        held.insert(holder.clone(), own + 1);
        Some(CallPermit { pool: Arc::clone(self), holder })
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        let mut held = self.pool.held.lock();
        if let Some((holder, own @ 2..)) = held.remove_entry(&self.holder) {
            held.insert(holder, own - 1);
        }
    }
}

impl AdminContext {
    /// Counts a request of a network caller, and returns the caller with a permit. The permit is held until all clones
    /// of the caller are dropped, and therefore until its operations have ended.
    ///
    /// # Errors
    /// The caller has used up its quota.
    pub fn admit(&self, caller: Caller) -> OperationResult<Caller> {
        let CallerQuotas { rate_limits, calls, large_calls, .. } = &*self.quotas;
        if let Some(domain) = &caller.domain {
            rate_limits.admit_tenant(domain, Instant::now())?;
        }
        let busy = || ControlError::too_many_requests("too many operations are in progress; try again");
        let permit = calls.try_acquire(&caller).ok_or_else(busy)?;
        let large_calls = Arc::clone(large_calls);
        let permits = RequestPermits { _permit: permit, large_calls, large: OnceLock::new() };
        Ok(Caller { permits: Some(Arc::new(permits)), ..caller })
    }

    /// Returns the holder of the token with this secret text. `None` if the token is wrong or no longer valid, which
    /// counts against `address`.
    ///
    /// # Errors
    /// The token or the address has exceeded its rate, or the store did not respond.
    pub async fn authenticate_token(&self, text: &str, address: IpAddr) -> OperationResult<Option<Caller>> {
        self.quotas
            .rate_limits
            .admit(text, address, Instant::now())
            .map_err(ControlError::too_many_requests)?;
        let caller = self.caller_for_secret(text).await?;
        self.quotas.rate_limits.record_token_check(text, address, caller.is_some(), Instant::now());
        Ok(caller)
    }

    /// The holder of the token with this secret text, without any rate limit. `None` if the token is not valid.
    pub(crate) async fn caller_for_secret(&self, text: &str) -> OperationResult<Option<Caller>> {
        Ok(self.token_with_secret(text).await?.and_then(|token| self.caller_for_token(token)))
    }
}

/// Reads a request body. `None` if it has more than `bytes_max` bytes. Only an admitted caller can send a large one.
///
/// # Errors
/// The body was cut off, or no permit for a large body is free.
pub async fn read_body(
    mut body: Payload,
    bytes_max: usize,
    caller: Option<&Caller>,
) -> OperationResult<Option<Vec<u8>>> {
    let take_large = || {
        let permits = caller?.permits.as_ref()?;
        permits
            .large
            .get()
            .map(drop)
            .or_else(|| permits.large.set(permits.large_calls.try_acquire(caller?)?).ok())
    };
    let mut bytes = Vec::new();
    while let Some(part) = body.next().await {
        bytes.extend_from_slice(&part.map_err(ControlError::bad_request)?);
        if bytes.len() > bytes_max {
            return Ok(None);
        }
        if bytes.len() > SMALL_BODY_BYTES_MAX && take_large().is_none() {
            return Err(ControlError::too_many_requests(
                "too many large requests are in progress; try again",
            ));
        }
    }
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AdminRole, CallerIdentity};

    /// S184
    #[test]
    fn tenants_cannot_take_all_permits() {
        for (size, first, second, left) in
            [(CONCURRENT_CALLS_MAX, 96, 48, 32), (CONCURRENT_LARGE_CALLS_MAX, 1, 1, 1)]
        {
            let pool = CallPermitPool::new(size);
            // Each call uses a different token, unless the caller is not limited to a domain.
            let all_of = |domain: Option<String>| {
                let id = |number: usize| domain.as_ref().map_or(0, |_| number).to_string();
                let token = |number| CallerIdentity::Token { id: id(number), name: String::new() };
                let callers = (0..).map(|number| Caller::new(token(number), AdminRole::Read, domain.clone()));
                callers.map_while(|caller| pool.try_acquire(&caller)).collect::<Vec<_>>()
            };
            let tenants: Vec<_> = (0..20).map(|number| all_of(Some(format!("{number}.example")))).collect();
            assert_eq!((tenants[0].len(), tenants[1].len(), all_of(None).len()), (first, second, left));
            drop(tenants);
            assert_eq!(all_of(None).len(), size.div_ceil(2));
            assert!(pool.held.lock().is_empty());
        }
    }
}
