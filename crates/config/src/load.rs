//! Loads a [`Config`]: reads the file and the environment, and runs the checks of all sections.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::diagnostic::{ConfigDiagnostic, ConfigDiagnostics, DiagnosticSeverity, SourceLocation};
use super::limits::{CONFIG_BYTES_MAX, SOCKET_PATH_BYTES_MAX};
use super::setting::ConfigReader;
use super::tree::ConfigTable;
use super::{
    Config, acme, backups, certificate, cluster, components, data, declared_release, encoding, listen,
    listeners, login, misnamed_variables, push_app, s3, script, secrets, store, tree, webhook,
};

/// A configuration that the server can run on.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    /// The configuration, its paths resolved.
    pub config: Config,
    /// Diagnostics that do not prevent a start.
    pub warnings: ConfigDiagnostics,
}

/// The error when a configuration cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file could not be read.
    #[error("{}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The file or the environment has errors. Warnings are included.
    #[error("{0}")]
    Invalid(ConfigDiagnostics),
}

impl Config {
    /// Reads the file at `path`, replaces values by those of `environment`, and checks the files that are named, at the
    /// time `now`.
    pub fn load(
        path: &Path,
        environment: &[(String, String)],
        now: SystemTime,
    ) -> Result<LoadedConfig, ConfigError> {
        Self::load_with_tree(path, environment, now).map(|(loaded, _)| loaded)
    }

    /// Does [`Config::load`], and also returns the settings as they were written.
    fn load_with_tree(
        path: &Path,
        environment: &[(String, String)],
        now: SystemTime,
    ) -> Result<(LoadedConfig, ConfigTable), ConfigError> {
        let text =
            read_file(path).map_err(|source| ConfigError::Unreadable { path: path.to_owned(), source })?;
        let (mut config, mut diagnostics, root) = read(path, parse_toml(path, &text)?, environment);
        diagnostics.extend(script::load(&mut config, &root));
        for (index, host) in config.hosts.iter().enumerate() {
            let node = root.get("host").and_then(|hosts| hosts.item(index));
            diagnostics.extend(certificate::check(host, &config.tls, &format!("host.{index}"), node, now));
        }
        for (index, profile) in
            config.profiles.iter().enumerate().filter(|(_, profile)| profile.has_one_certificate())
        {
            let node = root.get("profile").and_then(|profiles| profiles.item(index));
            let name = format!("profile.{index}");
            diagnostics.extend(certificate::check(&profile.settings, &config.tls, &name, node, now));
        }
        diagnostics.extend(cluster::check_files(&config, &root, now));
        diagnostics.extend(webhook::check_files(&config, &root));
        diagnostics.extend(push_app::check_files(&config, &root));
        diagnostics.extend(config.web.check_logo(root.get("web")));
        diagnostics.extend(secrets::check(&config, &root));
        diagnostics.extend(login::check_files(&config, &root));
        diagnostics.extend(s3::check_key(&config.s3, root.get("s3")));
        Ok((finish(path, config, diagnostics)?, root))
    }

    /// Like [`Config::load`], and also checks the data folder and probes the S3 bucket. A server that starts or runs
    /// notices problems with either by itself.
    ///
    /// # Errors
    /// The file cannot be read, or the configuration has errors. An unused section counts as an error.
    pub fn check(
        path: &Path,
        environment: &[(String, String)],
        now: SystemTime,
    ) -> Result<LoadedConfig, ConfigError> {
        let (LoadedConfig { config, warnings }, root) = Self::load_with_tree(path, environment, now)?;
        let mut diagnostics = warnings.list().to_vec();
        for diagnostic in
            diagnostics.iter_mut().filter(|diagnostic| diagnostic.severity == DiagnosticSeverity::Unused)
        {
            diagnostic.severity = DiagnosticSeverity::Error;
        }
        diagnostics.extend(data::check(&config));
        diagnostics.extend(declared_release::check(&config, &root));
        diagnostics.extend(backups::check_folder(&config));
        diagnostics.extend(s3::probe_bucket(&config.s3, &root));
        finish(path, config, diagnostics)
    }

    /// Like [`Config::load`], without checking the certificates.
    ///
    /// # Errors
    /// The file cannot be read, or the configuration has errors.
    pub fn read(path: &Path, environment: &[(String, String)]) -> Result<LoadedConfig, ConfigError> {
        let text =
            read_file(path).map_err(|source| ConfigError::Unreadable { path: path.to_owned(), source })?;
        Self::parse(path, &text, environment)
    }

    /// The path of the control socket of the server with the configuration at `path`, as far as it can be read. Also
    /// returns the diagnostics that make this path uncertain.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn control_socket_path(
        path: &Path,
        environment: &[(String, String)],
    ) -> Result<(PathBuf, ConfigDiagnostics), ConfigError> {
        let text =
            read_file(path).map_err(|source| ConfigError::Unreadable { path: path.to_owned(), source })?;
        let (root, syntax_error) = tree::parse(&text);
        let (config, diagnostics, _) = read(path, root, environment);
        let diagnostics = syntax_error.map_or(diagnostics, |error| vec![error]);
        Ok((config.control.socket, ConfigDiagnostics::new(path, diagnostics)))
    }

    /// [`Config::load`], with `text` as the content of the file at `path`. It reads no file.
    pub fn parse(
        path: &Path,
        text: &str,
        environment: &[(String, String)],
    ) -> Result<LoadedConfig, ConfigError> {
        let (config, diagnostics, _) = read(path, parse_toml(path, text)?, environment);
        finish(path, config, diagnostics)
    }
}

/// Reads the file. Characters that are not UTF-8 become U+FFFD. In comments they do not matter, and elsewhere their
/// locations are reported.
fn read_file(path: &Path) -> std::io::Result<String> {
    let text = stentor_files::read(path, CONFIG_BYTES_MAX)?;
    Ok(String::from_utf8_lossy(&text.bytes).into_owned())
}

/// Parses the file's text. Invalid TOML ends the checks, because its settings would only be guessed.
fn parse_toml(path: &Path, text: &str) -> Result<ConfigTable, ConfigError> {
    match tree::parse(text) {
        (root, None) => Ok(root),
        (_, Some(error)) => Err(ConfigError::Invalid(ConfigDiagnostics::new(path, vec![error]))),
    }
}

/// Returns the configuration, its diagnostics, and the tree with the values of the environment.
fn read(
    path: &Path,
    mut root: ConfigTable,
    environment: &[(String, String)],
) -> (Config, Vec<ConfigDiagnostic>, ConfigTable) {
    let mut reader = ConfigReader::default();
    tree::apply_environment(&mut root, environment, &mut reader.diagnostics);
    misnamed_variables::check(environment, &mut reader.diagnostics);
    let mut config: Config = reader.read_section(&root, &SourceLocation::Whole);
    config.add_default_profile();
    config.resolve(path.parent().unwrap_or(Path::new("")));
    check_socket(&config, &root, &mut reader);
    listeners::adapt_defaults(&mut config, &root, &mut reader);
    listeners::check_proxied(&config, &root, &mut reader);
    listen::check(&config, &root, &mut reader);
    components::check(&config, &root, &mut reader);
    webhook::check(&config, &root, &mut reader);
    store::check(&config, &root, &mut reader);
    s3::check(&config, &root, &mut reader);
    backups::check(&mut config, &root, &mut reader);
    acme::check(&config, &root, &mut reader);
    cluster::check(&config, &root, &mut reader);
    encoding::check(&root, &mut reader.diagnostics);
    (config, reader.diagnostics, root)
}

/// Checks the length of the socket's path. An error is reported where the socket is named, or else where its folder is.
fn check_socket(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let bytes = config.control.socket.as_os_str().len();
    if bytes > SOCKET_PATH_BYTES_MAX {
        let named = root.node(&["control", "socket"]).or_else(|| root.node(&["data"]));
        let location = named.map_or(SourceLocation::Whole, |node| node.location.clone());
        let what = format!("is {}, which is {bytes} bytes long", config.control.socket.display());
        let allowed = format!(
            "a full path of at most {SOCKET_PATH_BYTES_MAX} bytes, such as \
             \"/run/stentor/control.sock\""
        );
        reader.within("control.socket", |reader| reader.report(&location, what, allowed));
    }
}

fn finish(
    path: &Path,
    config: Config,
    diagnostics: Vec<ConfigDiagnostic>,
) -> Result<LoadedConfig, ConfigError> {
    let diagnostics = ConfigDiagnostics::new(path, diagnostics);
    if diagnostics.is_fatal() {
        Err(ConfigError::Invalid(diagnostics))
    } else {
        Ok(LoadedConfig { config, warnings: diagnostics })
    }
}
