//! Connects to the database. It may have several hosts, and a host several addresses. The next one is tried as soon
//! as the last one has refused, or was silent for a moment. The first that accepts writes is used.

use super::config::Target;
use super::trouble::Trouble;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::error::Error as _;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_postgres::config::Host;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Connection, Error, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;

/// How long an address may be silent before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(500);
/// The request that asks whether a server supports TLS (PostgreSQL, "Message Formats", `SSLRequest`).
const HAS_TLS: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

/// A client, and the task for its bytes.
pub(super) type Opened = (Client, Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>);

/// A host of the URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) host: Host,
    /// Its address, if the URL has one.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

/// Connects to the first host that accepts writes, and returns its position in the URL. It begins with the host that
/// was the primary last time.
pub(super) async fn connect(target: &Target) -> Result<(usize, Opened), Trouble> {
    let hosts = target.places.iter().enumerate().cycle().skip(target.primary.first_host());
    let hosts = hosts.take(target.places.len());
    let with = async |config| {
        let to_host = async |(host, place)| Ok((host, connect_host(target, config, place).await?));
        first(hosts.clone().map(to_host)).await
    };
    let (config, verbatim) = target.configs();
    match (with(&config).await, &verbatim) {
        // The blanks or quotes in the password's file may belong to the password. Another host may have failed for
        // another reason, so the kind of the trouble does not tell.
        (Err(trouble), Some(verbatim)) => with(verbatim).await.map_err(|other| both(trouble, &other)),
        (opened, _) => opened,
    }
}

async fn connect_host(target: &Target, config: &Config, place: &Place) -> Result<Opened, Trouble> {
    let named = match &place.host {
        Host::Unix(path) => {
            let mut config = config.clone();
            return open(target, config.host_path(path).port(place.port), None).await;
        }
        Host::Tcp(name) => name,
    };
    let addresses: Vec<SocketAddr> = match place.address {
        Some(address) => vec![(address, place.port).into()],
        None => {
            let unknown = |error| Trouble::NotDone(format!("the host {named:?} cannot be found: {error}"));
            lookup_host((&**named, place.port)).await.map_err(unknown)?.collect()
        }
    };
    first(addresses.into_iter().map(async |address| {
        let mut config = config.clone();
        open(target, config.host(named).hostaddr(address.ip()).port(address.port()), Some(address)).await
    }))
    .await
}

async fn open(target: &Target, config: &Config, address: Option<SocketAddr>) -> Result<Opened, Trouble> {
    let error = match config.connect(target.tls.clone()).await {
        Ok(opened) => return Ok(opened),
        Err(error) => error,
    };
    if let Some(address) = address.filter(|_| is_without_tls(&error))
        && !has_no_tls(address).await
    {
        return Err(Trouble::NotDone("the database has no room for another connection".to_owned()));
    }
    Err(Trouble::from(&error))
}

/// True if the driver reported a server without TLS. It does so for any answer but "yes".
fn is_without_tls(error: &Error) -> bool {
    error.source().is_some_and(|source| source.to_string() == "server does not support TLS")
}

/// Asks again whether a server supports TLS. A server that cannot start a process answers the first question by an
/// error.
async fn has_no_tls(address: SocketAddr) -> bool {
    let answer = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&HAS_TLS).await?;
        stream.read_u8().await
    };
    answer.await.is_ok_and(|answer| answer == b'N')
}

/// The first attempt that succeeds. Each begins once the one before it has failed or used up its head start. If one
/// failure may be temporary, so is the common result.
async fn first<T>(
    mut tries: impl Iterator<Item = impl Future<Output = Result<T, Trouble>>>,
) -> Result<T, Trouble> {
    let mut under_way = FuturesUnordered::new();
    let mut failed: Option<Trouble> = None;
    loop {
        let next = tries.next();
        let ended = if next.is_none() {
            under_way.next().await
        } else {
            under_way.extend(next);
            match timeout(HEAD_START, under_way.next()).await {
                Ok(ended) => ended,
                Err(_) => continue,
            }
        };
        match ended {
            Some(Ok(connected)) => return Ok(connected),
            Some(Err(trouble)) => {
                failed = Some(failed.map_or(trouble.clone(), |before| both(before, &trouble)))
            }
            None => {
                let nowhere = || Trouble::NotDone("the database's host has no address".to_owned());
                return Err(failed.unwrap_or_else(nowhere));
            }
        }
    }
}

fn both(one: Trouble, other: &Trouble) -> Trouble {
    let reason = if one == *other { one.to_string() } else { format!("{one}; {other}") };
    if one.is_final() && other.is_final() { Trouble::Refused(reason) } else { Trouble::NotDone(reason) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use std::pin::Pin;

    type Try = Pin<Box<dyn Future<Output = Result<u8, Trouble>>>>;

    fn check(tries: Vec<Try>, expected: Result<u8, Trouble>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        assert_eq!(runtime.block_on(first(tries.into_iter())), expected);
    }

    #[test]
    fn unavailable_host_leads_to_the_next() {
        let passes = || Trouble::NotDone("passes".to_owned());
        let is_final = || Trouble::Refused("final".to_owned());
        let fails = |trouble| -> Try { Box::pin(ready(Err(trouble))) };
        check(vec![Box::pin(ready(Ok(1))), Box::pin(ready(Ok(2)))], Ok(1));
        check(vec![Box::pin(pending()), Box::pin(ready(Ok(2)))], Ok(2));
        check(vec![Box::pin(pending()), fails(is_final()), Box::pin(ready(Ok(3)))], Ok(3));
        check(vec![fails(is_final()), fails(is_final())], Err(is_final()));
        check(vec![fails(is_final()), fails(passes())], Err(Trouble::NotDone("final; passes".to_owned())));
        check(vec![], Err(Trouble::NotDone("the database's host has no address".to_owned())));
    }
}
