//! The share of a member that each caller from the network gets: a rate, and places for calls under way.
//!
//! All tokens and accounts that are limited to one domain are one *tenant*, and have one share. The API, the console
//! and ad-hoc commands draw from the same shares.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use actix_web::web::Payload;
use futures_util::StreamExt as _;

use crate::limits::{LARGE_RUNNING_MAX, RUNNING_MAX, SMALL_BODY_BYTES_MAX};
use crate::rates::Rates;
use crate::{Answer, Caller, Context, ControlError};

/// The rates and places of one member.
pub struct Shares {
    pub(crate) rates: Rates,
    calls: Arc<Pool>,
    large_calls: Arc<Pool>,
    /// Checks of second factors take turns, so that each wrong code counts.
    pub(crate) codes: tokio::sync::Mutex<()>,
}

impl Shares {
    /// Shares in which each token and each tenant has this rate.
    pub fn new(requests_per_second: u64) -> Self {
        let (calls, large_calls) = (Pool::new(RUNNING_MAX), Pool::new(LARGE_RUNNING_MAX));
        Self {
            rates: Rates::new(requests_per_second),
            calls,
            large_calls,
            codes: tokio::sync::Mutex::default(),
        }
    }

    /// Changes that rate.
    pub fn set_rate(&self, requests_per_second: u64) {
        self.rates.set(requests_per_second);
    }
}

/// A number of places, and how many of them each holder has.
#[derive(Debug)]
struct Pool {
    size: usize,
    held: Mutex<HashMap<String, usize>>,
}

/// A place in a pool. It is free again when this is dropped.
#[derive(Debug)]
struct Place {
    pool: Arc<Pool>,
    holder: String,
}

/// The places of one call.
#[derive(Debug)]
pub struct Ticket {
    _place: Place,
    large_calls: Arc<Pool>,
    large: OnceLock<Place>,
}

impl Pool {
    fn new(size: usize) -> Arc<Self> {
        Arc::new(Self { size, held: Mutex::default() })
    }

    /// A holder gets a place while it has fewer than are free. Tenants leave a quarter of all places to the others.
    fn take(self: &Arc<Self>, caller: &Caller) -> Option<Place> {
        let (holder, mut held) = (caller.holder(), self.held.lock());
        let reserved = if caller.domain.is_some() { self.size.div_ceil(4) } else { 0 };
        let free = self.size.saturating_sub(reserved + held.values().sum::<usize>());
        let own = held.get(&holder).copied().unwrap_or_default();
        (own < free).then(|| {
            held.insert(holder.clone(), own + 1);
            Place { pool: Arc::clone(self), holder }
        })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut held = self.pool.held.lock();
        if let Some((holder, own @ 2..)) = held.remove_entry(&self.holder) {
            held.insert(holder, own - 1);
        }
    }
}

impl Context {
    /// Counts a request of a caller from the network. Returns the caller with a place. That lasts as long as its copies,
    /// and so until its operations have ended.
    ///
    /// # Errors
    /// The caller has used up its share.
    pub fn admit(&self, caller: Caller) -> Answer<Caller> {
        let Shares { rates, calls, large_calls, .. } = &*self.shares;
        caller.domain.iter().try_for_each(|domain| rates.admit_tenant(domain, Instant::now()))?;
        let busy = || ControlError::too_many("too many operations are under way; try again");
        let (place, large_calls) = (calls.take(&caller).ok_or_else(busy)?, Arc::clone(large_calls));
        let ticket = Ticket { _place: place, large_calls, large: OnceLock::new() };
        Ok(Caller { ticket: Some(Arc::new(ticket)), ..caller })
    }

    /// The holder of the token with this secret text. `None` if it is wrong or has ended, which counts against `address`.
    ///
    /// # Errors
    /// The token or the address has used up its rate, or the store has not answered.
    pub async fn caller_of_secret(&self, text: &str, address: IpAddr) -> Answer<Option<Caller>> {
        self.shares.rates.admit(text, address, Instant::now()).map_err(ControlError::too_many)?;
        let caller = match self.token(text).await? {
            Some(token) => self.caller_of_token(token).await?,
            None => None,
        };
        self.shares.rates.checked(text, address, caller.is_some(), Instant::now());
        Ok(caller)
    }
}

/// The body of a request. `None` if it has more than `bytes_max` bytes. Only an admitted caller can send a large one.
///
/// # Errors
/// It has broken off, or there is no place for a large one.
pub async fn read_body(
    mut body: Payload,
    bytes_max: usize,
    caller: Option<&Caller>,
) -> Answer<Option<Vec<u8>>> {
    let take_large = || {
        let ticket = caller?.ticket.as_ref()?;
        ticket.large.get().map(drop).or_else(|| ticket.large.set(ticket.large_calls.take(caller?)?).ok())
    };
    let mut bytes = Vec::new();
    while let Some(part) = body.next().await {
        bytes.extend_from_slice(&part.map_err(ControlError::bad_request)?);
        if bytes.len() > bytes_max {
            return Ok(None);
        }
        if bytes.len() > SMALL_BODY_BYTES_MAX && take_large().is_none() {
            return Err(ControlError::too_many("too many large inputs are under way; try again"));
        }
    }
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Identity, Role};

    /// S184
    #[test]
    fn tenants_cannot_take_all_places() {
        for (size, first, second, left) in [(RUNNING_MAX, 96, 48, 32), (LARGE_RUNNING_MAX, 1, 1, 1)] {
            let pool = Pool::new(size);
            // Each call comes with another token, unless it is for the whole server.
            let all_of = |domain: Option<String>| {
                let id = |number: usize| domain.as_ref().map_or(0, |_| number).to_string();
                let token = |number| Identity::Token { id: id(number), name: String::new() };
                let callers = (0..).map(|number| Caller::new(token(number), Role::Read, domain.clone()));
                callers.map_while(|caller| pool.take(&caller)).collect::<Vec<_>>()
            };
            let tenants: Vec<_> = (0..20).map(|number| all_of(Some(format!("{number}.example")))).collect();
            assert_eq!((tenants[0].len(), tenants[1].len(), all_of(None).len()), (first, second, left));
            drop(tenants);
            assert_eq!(all_of(None).len(), size.div_ceil(2));
            assert!(pool.held.lock().is_empty());
        }
    }
}
