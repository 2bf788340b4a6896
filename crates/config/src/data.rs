//! Checks that the server can write to its data folder.

use std::path::Path;

use rustix::fs::{Access, access};

use super::Config;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};

/// Returns an error if this user can neither write to the data folder nor create it.
pub(super) fn check(config: &Config) -> Option<ConfigDiagnostic> {
    check_writable("data", &config.data)
}

/// Returns an error for this setting if this user can neither write to its folder nor create it.
pub(super) fn check_writable(setting: &str, folder: &Path) -> Option<ConfigDiagnostic> {
    // If the folder does not exist, missing folders above it are created too.
    let existing = folder.ancestors().find(|path| path.as_os_str().is_empty() || path.exists())?;
    let existing = if existing.as_os_str().is_empty() { Path::new(".") } else { existing };
    let why = match access(existing, Access::WRITE_OK | Access::EXEC_OK) {
        Err(error) => error.to_string(),
        Ok(()) if !existing.is_dir() => "is not a directory".to_owned(),
        Ok(()) => return None,
    };
    Some(ConfigDiagnostic {
        severity: DiagnosticSeverity::Error,
        location: SourceLocation::Whole,
        setting: setting.to_owned(),
        message: format!("{} cannot be written to: {why}", existing.display()),
        allowed: "a directory that is writable by the server's user".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_data_folder_is_reported() {
        let folder = tempfile::tempdir().expect("a folder");
        let check = |data: &Path| {
            let config = Config { data: data.to_owned(), ..Config::default() };
            check(&config).map(|diagnostic| diagnostic.message)
        };
        assert_eq!(check(folder.path()), None);
        assert_eq!(check(&folder.path().join("a/b")), None);
        let file = folder.path().join("file");
        std::fs::write(&file, "").expect("written");
        for data in [file.clone(), file.join("data")] {
            let message = check(&data).expect("it is a file");
            assert!(message.starts_with(&format!("{} cannot be written to: ", file.display())), "{message}");
        }
    }
}
