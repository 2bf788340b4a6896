//! A directory: its servers, and the requests that any of them can serve.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stentor_files::SecretLine;
use tokio::time::timeout;

use super::connection::{LdapCallError, LdapConnection, LdapSearch, NO_ATTRIBUTES};
use super::deleted_users;
use super::groups::{self, LdapGroup};
use super::results::{SUCCESS, describe, is_login_rejection};
use super::schema::{ACCOUNT_CONTROL, LdapSchema};
use super::server::{LdapServer, SearchAccount};
use super::settings::LdapSettings;
use super::users::{LdapUserStatus, LdapUsers};
use crate::{
    LoginCredentials, LoginSettings, LoginTrace, ProviderIdentity, ProviderLoginError,
    ProviderUnavailableError, ProviderUserStatus,
};

/// A client for an LDAP directory. It has at most one connection to each server for each request in flight.
pub struct LdapProvider {
    settings: LdapSettings,
    servers: Vec<LdapServer>,
    /// The timeout for one request, across all servers.
    timeout: Duration,
}

/// The whole content of a directory.
#[derive(Debug)]
pub struct LdapListing {
    /// The server that it is from.
    pub server: String,
    /// All people.
    pub users: LdapUsers,
    /// All groups. `None` if the settings ask for none.
    pub groups: Option<Result<Vec<LdapGroup>, ProviderUnavailableError>>,
}

impl LdapProvider {
    /// Reads the files that the settings name, and connects to nothing.
    ///
    /// # Errors
    /// A file cannot be read, or has the wrong content.
    pub fn new(login: &LoginSettings) -> Result<Self, String> {
        let settings = login.ldap.clone();
        let search_account = match settings.bind_dn.clone().zip(settings.bind_password_file.as_deref()) {
            Some((dn, path)) => Some(Arc::new(SearchAccount { dn, password: password(path)? })),
            None => None,
        };
        let tls = Arc::new(stentor_outbound::tls_client(login.authority.as_deref())?);
        let servers = settings.servers.iter().map(|url| {
            let tls = url.is_encrypted(settings.starttls).then(|| Arc::clone(&tls).into());
            LdapServer::new(url.clone(), tls, search_account.clone())
        });
        // The timeout is shorter than the caller's, so that the error can name the servers.
        Ok(Self { servers: servers.collect(), timeout: login.timeout().mul_f32(0.9), settings })
    }

    /// Its settings.
    pub fn settings(&self) -> &LdapSettings {
        &self.settings
    }

    /// The number of servers whose last request has failed.
    pub fn servers_down(&self) -> usize {
        self.servers.iter().filter(|server| server.is_down()).count()
    }

    /// Searches for the person, and binds with the password.
    ///
    /// # Errors
    /// See [`ProviderLoginError`].
    pub async fn verify(
        &self,
        login: LoginCredentials<'_>,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderIdentity, ProviderLoginError> {
        // RFC 4513 5.1.2: a server may take a name without a password as an anonymous bind, and report success.
        let user = match login.user {
            Some(user) if !login.secret.is_empty() => user,
            _ => return Err(ProviderLoginError::Denied("the name or the password is empty".to_owned())),
        };
        self.check_user(user, login.domain, Some(login.secret), login_trace).await
    }

    /// Searches for the person.
    ///
    /// # Errors
    /// See [`ProviderUnavailableError`].
    pub async fn user_status(
        &self,
        user: &str,
        domain: &str,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderUserStatus, ProviderUnavailableError> {
        match self.check_user(user, domain, None, login_trace).await {
            Ok(person) => Ok(ProviderUserStatus::Enabled(person)),
            Err(ProviderLoginError::Denied(why) | ProviderLoginError::Expired(why)) => {
                Ok(ProviderUserStatus::Disabled(why))
            }
            Err(ProviderLoginError::Unavailable(why)) => Err(why),
        }
    }

    /// Tries the servers in order. The first that responds decides.
    async fn check_user(
        &self,
        user: &str,
        domain: &str,
        password: Option<&str>,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderIdentity, ProviderLoginError> {
        let schema = self.settings.schema.for_domain(domain);
        let end = Instant::now() + self.timeout;
        let mut failures = Vec::new();
        for (index, server) in self.servers.iter().enumerate() {
            // A server that hangs leaves half of the time to those after it.
            let left = end.saturating_duration_since(Instant::now());
            let share = if index + 1 < self.servers.len() { left / 2 } else { left };
            if share.is_zero() {
                break;
            }
            let why = match server.try_request(share) {
                Err(why) => format!("skipped after its last failure: {why}"),
                Ok(()) => {
                    let result =
                        with_timeout(share, check_at_server(server, &schema, user, password, login_trace))
                            .await;
                    server.record(&result);
                    match result {
                        Ok(verdict) => return verdict,
                        Err(failure) => failure.to_string(),
                    }
                }
            };
            failures.push(format!("{}: {why}", server.url));
            if index + 1 < self.servers.len() {
                login_trace.record(format_args!("tried the next server after {}: {why}", server.url));
            }
        }
        Err(ProviderUnavailableError(failures.join("; ")).into())
    }

    /// Lists all people and groups of a domain, from one server and on a connection of its own.
    ///
    /// # Errors
    /// No server has given a whole list of people.
    pub async fn list(&self, domain: &str) -> Result<LdapListing, ProviderUnavailableError> {
        let schema = self.settings.schema.for_domain(domain);
        let mut failures = Vec::new();
        let (down, up): (Vec<_>, Vec<_>) = self.servers.iter().partition(|server| server.is_down());
        for server in up.into_iter().chain(down) {
            let connection = with_timeout(self.timeout, server.connect(&mut LoginTrace::default())).await;
            // A listing that is too slow says nothing about logins, so only the connection counts.
            server.record(&connection);
            let listing = match connection {
                Ok(connection) => list_server(server, connection, &schema).await,
                Err(failure) => Err(failure),
            };
            match listing {
                Ok(listing) => return Ok(listing),
                Err(failure) => failures.push(format!("{}: {failure}", server.url)),
            }
        }
        Err(ProviderUnavailableError(failures.join("; ")))
    }

    /// The `localparts` that the server of this listing shows nowhere, also outside the base and the users' filter.
    ///
    /// # Errors
    /// That server has not given a whole result.
    pub async fn deleted_users(
        &self,
        domain: &str,
        listing: &LdapListing,
        localparts: &[&str],
    ) -> Result<BTreeSet<String>, ProviderUnavailableError> {
        let failed = |why: String| ProviderUnavailableError(format!("{}: {why}", listing.server));
        let server = self.servers.iter().find(|server| server.url.to_string() == listing.server);
        let server = server.ok_or_else(|| failed("it is not configured".to_owned()))?;
        let schema = self.settings.schema.for_domain(domain);
        let search = async {
            let mut connection =
                with_timeout(self.timeout, server.connect(&mut LoginTrace::default())).await?;
            deleted_users::find(&mut connection, &schema, localparts).await
        };
        search.await.map_err(|failure| failed(failure.to_string()))
    }
}

impl fmt::Debug for LdapProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ldap").field("settings", &self.settings).finish_non_exhaustive()
    }
}

fn password(path: &Path) -> Result<SecretLine, String> {
    let name = path.display();
    let line = stentor_files::parse_secret_line(&crate::files::text(path)?)
        .map_err(|why| format!("{name} {why}"))?;
    if line.plain.is_empty() { Err(format!("{name} has an empty password")) } else { Ok(line) }
}

async fn with_timeout<T>(
    time: Duration,
    work: impl Future<Output = Result<T, LdapCallError>>,
) -> Result<T, LdapCallError> {
    timeout(time, work)
        .await
        .unwrap_or_else(|_| Err(LdapCallError::Server(format!("no response within {time:.1?}"))))
}

async fn check_at_server(
    server: &LdapServer,
    schema: &LdapSchema,
    user: &str,
    password: Option<&str>,
    login_trace: &mut LoginTrace,
) -> Result<Result<ProviderIdentity, ProviderLoginError>, LdapCallError> {
    let mut connection = server.acquire(login_trace).await?;
    let mut found = LdapUsers::find(&mut connection, schema, Some(user)).await?;
    let status = found.by_name.remove(user);
    login_trace.record(format_args!(
        "searched below {} for {}",
        schema.base,
        schema.users_filter(Some(user))
    ));
    // A replica that is still being filled, or lost permissions, must not look as if the users were removed.
    let anybody =
        LdapSearch { base: &schema.base, filter: &schema.users_filter(None), attributes: NO_ATTRIBUTES };
    if status.is_none() && !connection.finds_any(anybody).await? {
        return Err(LdapCallError::Request(format!(
            "nobody below {} matches {}",
            anybody.base, anybody.filter
        )));
    }
    let mut verdict = match status {
        None => Err(ProviderLoginError::Denied("the directory has no user with this name".to_owned())),
        Some(LdapUserStatus::Disabled { .. }) => {
            Err(ProviderLoginError::Denied("the user is disabled in the directory".to_owned()))
        }
        Some(LdapUserStatus::Ambiguous(why)) => Err(ProviderUnavailableError(why).into()),
        Some(LdapUserStatus::Enabled { identity, dn, .. }) => {
            login_trace.record(format_args!("found {dn}"));
            if found.unconfirmed.contains(user) {
                login_trace.record(format_args!(
                    "bind_dn cannot read its {ACCOUNT_CONTROL}, so a sync does not notice if it is disabled"
                ));
            }
            Ok((identity, dn))
        }
    };
    if let (Ok((_, dn)), Some(password)) = (&verdict, password) {
        let result = connection.bind(dn, password).await?;
        if result.rc == SUCCESS {
            login_trace.record(format_args!("bound as {dn}"));
        } else if is_login_rejection(&result) {
            verdict = Err(ProviderLoginError::Denied(describe(&result)));
        } else {
            return Err(LdapCallError::Request(format!("the bind as {dn} failed: {}", describe(&result))));
        }
    }
    server.release(connection);
    Ok(verdict.map(|(identity, _)| identity))
}

async fn list_server(
    server: &LdapServer,
    mut connection: LdapConnection,
    schema: &LdapSchema,
) -> Result<LdapListing, LdapCallError> {
    let users = LdapUsers::find(&mut connection, schema, None).await?;
    if users.by_name.is_empty() {
        let first =
            users.invalid.first().map(|line| format!(" with a usable name ({line})")).unwrap_or_default();
        return Err(LdapCallError::Request(format!(
            "nobody{first} below {} matches {}",
            schema.base,
            schema.users_filter(None)
        )));
    }
    // Lost rights to an attribute would empty all groups.
    if !users.by_name.values().any(|status| matches!(status, LdapUserStatus::Enabled { .. }))
        && let Some(LdapUserStatus::Ambiguous(why)) =
            users.by_name.values().find(|status| matches!(status, LdapUserStatus::Ambiguous(_)))
    {
        return Err(LdapCallError::Request(format!("no entry can be used: {why}")));
    }
    let mut groups = None;
    if !schema.group_base.is_empty() {
        let listed = groups::list(&mut connection, schema, &users).await;
        groups = Some(listed.map_err(|error| ProviderUnavailableError(format!("{}: {error}", server.url))));
    }
    Ok(LdapListing { server: server.url.to_string(), users, groups })
}
