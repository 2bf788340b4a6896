//! A directory: its servers, and the questions that any of them can answer.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stentor_files::SecretLine;
use tokio::time::timeout;

use super::connection::{Connection, Failure, NO_ATTRIBUTES, Search};
use super::groups::{self, Group};
use super::people::{Listed, People};
use super::results::{SUCCESS, describe, is_refusal};
use super::schema::Schema;
use super::server::{Searcher, Server};
use super::settings::LdapSettings;
use crate::{Login, LoginSettings, Person, Refusal, Standing, Steps, Unavailable};

/// See the module. It has at most one connection to each server for each question that is under way.
pub struct Ldap {
    settings: LdapSettings,
    servers: Vec<Server>,
    /// The time for one question, at all servers together.
    time_max: Duration,
}

/// The whole content of a directory.
#[derive(Debug)]
pub struct Listing {
    /// The server that it is from.
    pub server: String,
    /// All people.
    pub people: People,
    /// All groups. `None` if the settings ask for none.
    pub groups: Option<Result<Vec<Group>, Unavailable>>,
}

impl Ldap {
    /// Reads the files that the settings name, and connects to nothing.
    ///
    /// # Errors
    /// A file cannot be read, or has the wrong content.
    pub fn new(login: &LoginSettings) -> Result<Self, String> {
        let settings = login.ldap.clone();
        let searcher = match settings.bind_dn.clone().zip(settings.bind_password_file.as_deref()) {
            Some((dn, path)) => Some(Arc::new(Searcher { dn, password: password(path)? })),
            None => None,
        };
        let tls = Arc::new(stentor_outbound::tls_client(login.authority.as_deref())?);
        let servers = settings.servers.iter().map(|url| {
            let tls = url.is_encrypted(settings.starttls).then(|| Arc::clone(&tls).into());
            Server::new(url.clone(), tls, searcher.clone())
        });
        // It ends before the caller's limit, so that the error can name the servers.
        Ok(Self { servers: servers.collect(), time_max: login.timeout().mul_f32(0.9), settings })
    }

    /// Its settings.
    pub fn settings(&self) -> &LdapSettings {
        &self.settings
    }

    /// The number of servers whose last question has failed.
    pub fn servers_down(&self) -> usize {
        self.servers.iter().filter(|server| server.is_down()).count()
    }

    /// Searches for the person, and binds with the password.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub async fn verify(&self, login: Login<'_>, steps: &mut Steps) -> Result<Person, Refusal> {
        // RFC 4513 5.1.2: a server may take a name without a password as an anonymous bind, and report success.
        let Some(user) = login.user.filter(|_| !login.secret.is_empty()) else {
            return Err(Refusal::Denied("the name or the password is empty".to_owned()));
        };
        self.ask(user, login.domain, Some(login.secret), steps).await
    }

    /// Searches for the person.
    ///
    /// # Errors
    /// See [`Unavailable`].
    pub async fn standing(
        &self,
        user: &str,
        domain: &str,
        steps: &mut Steps,
    ) -> Result<Standing, Unavailable> {
        match self.ask(user, domain, None, steps).await {
            Ok(person) => Ok(Standing::Enabled(person)),
            Err(Refusal::Denied(why)) => Ok(Standing::Disabled(why)),
            Err(Refusal::Unavailable(why)) => Err(why),
        }
    }

    /// Tries the servers in order. The first that answers decides.
    async fn ask(
        &self,
        user: &str,
        domain: &str,
        password: Option<&str>,
        steps: &mut Steps,
    ) -> Result<Person, Refusal> {
        let (schema, end, mut failures) =
            (self.settings.schema.at(domain), Instant::now() + self.time_max, Vec::new());
        for (index, server) in self.servers.iter().enumerate() {
            // A server that hangs leaves half of the time to those after it.
            let left = end.saturating_duration_since(Instant::now());
            let share = if index + 1 < self.servers.len() { left / 2 } else { left };
            if share.is_zero() {
                break;
            }
            let why = match server.pass(share) {
                Err(why) => format!("skipped after its last failure: {why}"),
                Ok(()) => {
                    let result = within(share, ask_server(server, &schema, user, password, steps)).await;
                    server.record(&result);
                    match result {
                        Ok(answer) => return answer,
                        Err(failure) => failure.to_string(),
                    }
                }
            };
            failures.push(format!("{}: {why}", server.url));
            if index + 1 < self.servers.len() {
                steps.note(format_args!("went on to the next server after {}: {why}", server.url));
            }
        }
        Err(Unavailable(failures.join("; ")).into())
    }

    /// Lists all people and groups of a domain, from one server and on a connection of its own.
    ///
    /// # Errors
    /// No server has given a whole list of people.
    pub async fn list(&self, domain: &str) -> Result<Listing, Unavailable> {
        let (schema, mut failures) = (self.settings.schema.at(domain), Vec::new());
        let (down, up): (Vec<_>, Vec<_>) = self.servers.iter().partition(|server| server.is_down());
        for server in up.into_iter().chain(down) {
            let connection = within(self.time_max, server.connect(&mut Steps::default())).await;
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
        Err(Unavailable(failures.join("; ")))
    }
}

impl fmt::Debug for Ldap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ldap").field("settings", &self.settings).finish_non_exhaustive()
    }
}

fn password(path: &Path) -> Result<SecretLine, String> {
    let name = path.display();
    let line =
        stentor_files::secret_line(&crate::files::text(path)?).map_err(|why| format!("{name} {why}"))?;
    if line.plain.is_empty() { Err(format!("{name} has an empty password")) } else { Ok(line) }
}

async fn within<T>(time: Duration, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    timeout(time, work).await.unwrap_or_else(|_| Err(Failure::Server(format!("no answer within {time:.1?}"))))
}

async fn ask_server(
    server: &Server,
    schema: &Schema,
    user: &str,
    password: Option<&str>,
    steps: &mut Steps,
) -> Result<Result<Person, Refusal>, Failure> {
    let mut connection = server.reuse(steps).await?;
    let listed = People::find(&mut connection, schema, Some(user)).await?.by_name.remove(user);
    steps.note(format_args!("searched below {} for {}", schema.base, schema.people(Some(user))));
    // A replica that is being filled, or lost rights, must not look like people who have left.
    let anybody = Search { base: &schema.base, filter: &schema.people(None), attributes: NO_ATTRIBUTES };
    if listed.is_none() && !connection.finds_any(anybody).await? {
        return Err(Failure::Question(format!("nobody below {} matches {}", anybody.base, anybody.filter)));
    }
    let mut answer = match listed {
        None => Err(Refusal::Denied("the directory has nobody with this name".to_owned())),
        Some(Listed::Disabled) => Err(Refusal::Denied("the person is disabled in the directory".to_owned())),
        Some(Listed::Unclear(why)) => Err(Unavailable(why).into()),
        Some(Listed::Enabled { person, dn, .. }) => {
            steps.note(format_args!("found {dn}"));
            Ok((person, dn))
        }
    };
    if let (Ok((_, dn)), Some(password)) = (&answer, password) {
        let result = connection.bind(dn, password).await?;
        if result.rc == SUCCESS {
            steps.note(format_args!("bound as {dn}"));
        } else if is_refusal(&result) {
            answer = Err(Refusal::Denied(describe(&result)));
        } else {
            return Err(Failure::Question(format!("the bind as {dn} failed: {}", describe(&result))));
        }
    }
    server.keep(connection);
    Ok(answer.map(|(person, _)| person))
}

async fn list_server(
    server: &Server,
    mut connection: Connection,
    schema: &Schema,
) -> Result<Listing, Failure> {
    let people = People::find(&mut connection, schema, None).await?;
    if people.by_name.is_empty() {
        let first =
            people.invalid.first().map(|line| format!(" with a usable name ({line})")).unwrap_or_default();
        return Err(Failure::Question(format!(
            "nobody{first} below {} matches {}",
            schema.base,
            schema.people(None)
        )));
    }
    // Lost rights to an attribute would empty all groups.
    if !people.by_name.values().any(|listed| matches!(listed, Listed::Enabled { .. }))
        && let Some(Listed::Unclear(why)) =
            people.by_name.values().find(|listed| **listed != Listed::Disabled)
    {
        return Err(Failure::Question(format!("no entry can be used: {why}")));
    }
    let mut groups = None;
    if !schema.group_base.is_empty() {
        let listed = groups::list(&mut connection, schema, &people).await;
        groups = Some(listed.map_err(|failure| Unavailable(format!("{}: {failure}", server.url))));
    }
    Ok(Listing { server: server.url.to_string(), people, groups })
}
