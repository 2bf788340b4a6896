//! The MySQL or MariaDB database of the old server as a source.

use std::fmt::Display;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder, SslOpts, Value};
use stentor_import::{MigrationError, SourceDatabase, SqlRow};
use tokio::runtime::{Builder, Runtime};

/// The time limit for connecting and logging in.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The idle time after which TCP keepalive probes the server.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// The server name that is expected with `sslmode=verify-ca`. To skip the name, mysql_async 0.37 ignores an error whose text
/// has this word. rustls 0.23 no longer prints the word, but it prints the expected name, and only after it has verified the
/// chain. If either changes, the connection fails.
const ANY_NAME: &str = "NotValidForName";

/// The readers quote names with `"`. The server must also wait while this process is busy with other sources or rows.
const SESSION_SETUP: [&str; 4] = [
    "SET NAMES utf8mb4",
    "SET sql_mode = 'ANSI_QUOTES', net_write_timeout = 3600, wait_timeout = 86400, sql_select_limit = 18446744073709551615",
    "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
    "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY",
];

/// A connection within one read-only transaction.
pub(super) struct MySqlSource {
    connection: Conn,
    runtime: Runtime,
    display_name: String,
}

/// Reads a URL without its scheme. The parameters and the rule for TLS are those of PostgreSQL. No error quotes the URL.
fn options(url: &str) -> Result<Opts, &'static str> {
    let (address, query) = url.split_once('?').unwrap_or((url, ""));
    let given =
        Opts::from_url(&format!("mysql://{address}")).ok().filter(|options| options.db_name().is_some());
    let given = given.ok_or("the URL must have the form mysql://USER@HOST:PORT/DATABASE")?;
    let mut tls_mode = None;
    let mut authorities = None;
    let mut socket = None;
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        match parameter.split_once('=') {
            Some(("sslmode", mode @ ("disable" | "require" | "verify-ca" | "verify-full"))) => {
                tls_mode = Some(mode)
            }
            Some(("sslrootcert", file)) => authorities = Some(PathBuf::from(file)),
            Some(("socket", path)) => socket = Some(path),
            _ => {
                return Err(
                    "the URL may only have sslmode (disable, require, verify-ca or verify-full), sslrootcert and socket",
                );
            }
        }
    }
    let host = given.ip_or_hostname().trim_matches(['[', ']']).to_owned();
    let is_loopback =
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    let is_local = socket.is_some() || is_loopback;
    // The certificate that MySQL generates for itself has no host name.
    let accepts_any_name = tls_mode == Some("verify-ca");
    if accepts_any_name && authorities.is_none() {
        return Err("sslmode=verify-ca needs the certificate of the database's CA in sslrootcert");
    }
    let tls = tls_mode.map_or(!is_local, |mode| mode != "disable").then(|| {
        let system = || {
            rustls_native_certs::load_native_certs()
                .certs
                .iter()
                .map(|certificate| certificate.to_vec().into())
                .collect()
        };
        let roots = authorities.map_or_else(system, |file| vec![file.into()]);
        let tls = SslOpts::default().with_disable_built_in_roots(true).with_root_certs(roots);
        if accepts_any_name {
            tls.with_danger_skip_domain_validation(true).with_danger_tls_hostname_override(Some(ANY_NAME))
        } else {
            tls
        }
    });
    let password = given.pass().map(str::to_owned).or_else(|| std::env::var("MYSQL_PWD").ok());
    let options = OptsBuilder::from_opts(given).ip_or_hostname(host).pass(password).ssl_opts(tls);
    // The driver would otherwise move to any socket that the server names.
    Ok(options
        .socket(socket)
        .prefer_socket(false)
        .tcp_keepalive(Some(KEEPALIVE))
        .init(SESSION_SETUP.into())
        .into())
}

impl MySqlSource {
    /// Connects. The password can be in `MYSQL_PWD`, where other users of the machine do not see it.
    pub(super) fn open(url: &str) -> Result<Self, MigrationError> {
        let options = options(url).map_err(|reason| MigrationError::unreadable("MySQL", reason))?;
        let address = format!("{}:{}", options.ip_or_hostname(), options.tcp_port());
        let display_name = format!("the MySQL database at {}", options.socket().unwrap_or(&address));
        let failed = |reason: &dyn Display| MigrationError::unreadable(&display_name, reason);
        let runtime = Builder::new_current_thread().enable_all().build().map_err(|error| failed(&error))?;
        let connection =
            runtime.block_on(async { tokio::time::timeout(CONNECT_TIMEOUT, Conn::new(options)).await });
        let connection = connection
            .map_err(|_| failed(&"it does not respond; check the host and port in the URL"))?
            .map_err(|error| failed(&error))?;
        Ok(Self { connection, runtime, display_name })
    }
}

impl SourceDatabase for MySqlSource {
    fn display_name(&self) -> String {
        self.display_name.clone()
    }

    fn tables_statement(&self) -> &'static str {
        "SELECT table_name AS name FROM information_schema.tables WHERE table_schema = DATABASE()"
    }

    /// Compares as bytes, because the usual collations treat `jurgen` and `jürgen` as equal.
    fn binary_expression(&self, column: &str) -> String {
        format!("CAST(CONVERT(\"{column}\" USING utf8mb4) AS BINARY)")
    }

    fn for_each_row(
        &mut self,
        statement: &str,
        take: &mut dyn FnMut(SqlRow<'_>) -> Result<(), MigrationError>,
    ) -> Result<(), MigrationError> {
        let failed = |error| MigrationError::unreadable(&self.display_name, error);
        let mut rows = self.runtime.block_on(self.connection.query_iter(statement)).map_err(failed)?;
        let columns: Vec<String> =
            rows.columns_ref().iter().map(|column| column.name_str().into_owned()).collect();
        while let Some(row) = self.runtime.block_on(rows.next()).map_err(failed)? {
            // A statement that was not prepared returns each value as text.
            let text = |at| match row.as_ref(at)? {
                Value::Bytes(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
                _ => None,
            };
            take(SqlRow { columns: &columns, values: &(0..columns.len()).map(text).collect::<Vec<_>>() })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unencrypted_database_url_must_be_explicit() {
        for (url, is_tls) in [
            ("a:b@127.0.0.1:3306/c", Some(false)),
            ("a@[::1]/c", Some(false)),
            ("a@localhost/c?socket=/run/mysqld/mysqld.sock", Some(false)),
            ("a@db.example.org/c", Some(true)),
            ("a@db.example.org/c?sslmode=disable", Some(false)),
            ("a@127.0.0.1/c?sslmode=require&sslrootcert=/ca.pem", Some(true)),
            ("a@localhost/c", Some(false)),
            ("a@127.0.0.1/c?sslmode=verify-ca&sslrootcert=/ca.pem", Some(true)),
            ("a@127.0.0.1/c?sslmode=verify-ca", None),
            ("a@db.example.org/c?sslmode=prefer", None),
            ("a@db.example.org/c?verify_ca=false", None),
            ("a@127.0.0.1", None),
        ] {
            assert_eq!(options(url).ok().map(|options| options.ssl_opts().is_some()), is_tls, "{url}");
        }
    }
}
