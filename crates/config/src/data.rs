//! Checks that the server can write to its folders.

use std::path::Path;

use rustix::fs::{Access, access};

use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::{Config, StorageEngine};

/// Returns an error for each folder that the server needs, and that this user can neither write to nor create.
pub(super) fn check(config: &Config) -> Vec<ConfigDiagnostic> {
    // The others are usually inside of it.
    if let Some(error) = check_writable("data", &config.data) {
        return vec![error];
    }
    let mut errors = Vec::new();
    if config.store.embedded().is_some_and(|store| store.engine != StorageEngine::Memory) {
        errors.extend(check_writable("store.path", &config.store.path));
    }
    if config.has_uploads() && config.s3.bucket.is_none() && !config.web.listen.is_empty() {
        errors.extend(check_writable("web.uploads", &config.web.uploads));
    }
    errors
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
    fn folders_of_the_store_and_the_uploads_are_checked_if_they_are_used() {
        let folder = tempfile::tempdir().expect("a folder");
        for name in ["store", "uploads"] {
            std::fs::write(folder.path().join(name), "").expect("written");
        }
        let refused = |settings: &str| {
            let text = format!("data = '.'\n[[host]]\ndomain = 'a.org'\n{settings}");
            let config = Config::parse(&folder.path().join("s.toml"), &text, &[]).expect("valid").config;
            check(&config).into_iter().map(|error| error.setting).collect::<Vec<_>>()
        };
        assert_eq!(refused(""), ["store.path", "web.uploads"]);
        assert_eq!(refused("[web]\nlisten = []"), ["store.path"]);
        assert_eq!(refused("[store]\nengine = 'memory'"), ["web.uploads"]);
    }

    #[test]
    fn unusable_data_folder_is_reported() {
        let folder = tempfile::tempdir().expect("a folder");
        let check = |data: &Path| check_writable("data", data).map(|diagnostic| diagnostic.message);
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
