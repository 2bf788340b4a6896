//! The source of the configuration.

use std::path::PathBuf;
use std::time::SystemTime;

use stentor_admin::cli::{CliError, CliErrorKind, CliOutput};
use stentor_config::{Config, LoadedConfig, MISNAMED_PREFIX};

/// The default locations of the configuration, used if no file is named.
const DEFAULT_PATHS: [&str; 2] = ["stentor.toml", "/etc/stentor/stentor.toml"];

/// The file of the configuration, and the environment at the start of the program.
#[derive(Clone, Debug)]
pub struct ConfigSource {
    explicit_path: Option<PathBuf>,
    environment: Vec<(String, String)>,
}

impl ConfigSource {
    /// Uses the named file, or else the first default location that exists.
    pub fn new(explicit_path: Option<PathBuf>) -> Self {
        // Invalid UTF-8 becomes the replacement character, which the setting's validation reports as an error.
        let environment = std::env::vars_os()
            .map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned()))
            .filter(|(name, _)| name.starts_with(MISNAMED_PREFIX))
            .collect();
        Self { explicit_path, environment }
    }

    /// Reads and checks everything, also the certificates.
    ///
    /// # Errors
    /// There is no file, or its errors prevent a start.
    pub fn load(&self) -> Result<LoadedConfig, CliError> {
        Ok(Config::load(&self.path()?, &self.environment, SystemTime::now())?)
    }

    /// Like [`Self::load`], and also checks the data folder.
    ///
    /// # Errors
    /// There is no file, or its errors prevent a start.
    pub(super) fn check(&self) -> Result<LoadedConfig, CliError> {
        Ok(Config::check(&self.path()?, &self.environment, SystemTime::now())?)
    }

    /// Reads only the settings, for commands that do not need the certificates.
    ///
    /// # Errors
    /// There is no file, or it has errors.
    pub fn read(&self) -> Result<LoadedConfig, CliError> {
        Ok(Config::read(&self.path()?, &self.environment)?)
    }

    /// Returns the control socket of the running server, even if the file has acquired errors since the server
    /// started.
    ///
    /// # Errors
    /// There is no file.
    pub(super) fn socket(&self, output: &CliOutput) -> Result<PathBuf, CliError> {
        let (socket, errors) = Config::control_socket_path(&self.path()?, &self.environment)?;
        if errors.is_fatal() {
            let text =
                format!("the configuration has errors; using the running server at {}", socket.display());
            output.print_warning(&text, Some(&errors));
        }
        Ok(socket)
    }

    /// The path of the file.
    ///
    /// # Errors
    /// No file was named, and there is none in the default locations.
    pub fn path(&self) -> Result<PathBuf, CliError> {
        let found = || DEFAULT_PATHS.iter().map(PathBuf::from).find(|path| path.exists());
        self.explicit_path.clone().or_else(found).ok_or_else(|| {
            let paths = DEFAULT_PATHS.join(" and no ");
            let message =
                format!("there is no {paths}: create one with `stentor init`, or specify one with --config");
            CliError::with_kind(CliErrorKind::Configuration, message)
        })
    }
}
