//! The reasons for which the server could make no backups, although this command can write to their folder.

use std::path::{Path, PathBuf};
use std::process::Command;

use stentor_config::{Config, ConfigDiagnostic, DiagnosticSeverity, SourceLocation};

/// The folders that `ProtectHome` hides (systemd.exec(5)).
const HOMES: [&str; 3] = ["/home", "/root", "/run/user"];

/// Warns of a missing disk, or of a folder that systemd closes to the server. `file` is the configuration file.
pub(super) fn warning(config: &Config, file: &Path) -> Option<ConfigDiagnostic> {
    let folder = config.backup_folder()?;
    let message = stentor_admin::backups::missing_disk(folder, &config.data)
        .or_else(|| ServiceProperties::of(file)?.obstacle(folder, &config.data))?;
    Some(ConfigDiagnostic {
        severity: DiagnosticSeverity::Warning,
        location: SourceLocation::Whole,
        setting: "backups.folder".to_owned(),
        message,
        allowed: String::new(),
    })
}

/// The output of `systemctl show` for the package's service.
struct ServiceProperties(String);

impl ServiceProperties {
    /// `None` unless systemd has the service, and starts it with this configuration file.
    fn of(file: &Path) -> Option<Self> {
        let names = "--property=ExecStart,ProtectSystem,ProtectHome,ReadWritePaths,BindPaths";
        let shown = Command::new("systemctl").args(["show", names, "stentor.service"]).output().ok()?;
        let properties = Self(String::from_utf8(shown.stdout).ok()?);
        properties.has_path("ExecStart", &resolved(file)).then_some(properties)
    }

    /// Says why the service cannot write to `folder`, and what to do.
    fn obstacle(&self, folder: &Path, data: &Path) -> Option<String> {
        let target = resolved(folder);
        let is_opened_by =
            |name| folder.ancestors().chain(target.ancestors()).any(|path| self.has_path(name, path));
        let is_bound = is_opened_by("BindPaths");
        let is_writable = is_bound || is_opened_by("ReadWritePaths") || target.starts_with(resolved(data));
        let is_in_home = HOMES.iter().any(|home| target.starts_with(home));
        let is_hidden = is_in_home
            && (self.value("ProtectHome") == "yes" || self.value("ProtectHome") == "tmpfs" && !is_bound);
        let lines = if is_hidden {
            format!("`ProtectHome=read-only` and `ReadWritePaths=-{}`", target.display())
        } else if self.value("ProtectSystem") == "strict" && !is_writable {
            format!("`ReadWritePaths=-{}`", target.display())
        } else {
            return None;
        };
        Some(format!(
            "systemd does not let the server write to {}. Add {lines} under [Service] with `systemctl edit stentor`, \
             and restart the server",
            folder.display()
        ))
    }

    /// The values of a property. Some properties have a line for each.
    fn value(&self, name: &str) -> String {
        let values = self.0.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        values.collect::<Vec<_>>().join(" ")
    }

    /// True if a property has this path among its words, with any of systemd's marks around it.
    fn has_path(&self, name: &str, path: &Path) -> bool {
        let words = format!(" {} ", self.value(name)).replace([':', '"'], " ").replace(" -/", " /");
        [" ", "/ "].iter().any(|end| words.contains(&format!(" {}{end}", path.display())))
    }
}

/// The path without symbolic links, if it exists.
fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_needs_the_lines_that_open_it() {
        let read_write = Some("`ReadWritePaths=-/disk/b`");
        let in_home = Some("`ProtectHome=read-only` and `ReadWritePaths=-/run/user/b/c`");
        for (folder, properties, expected) in [
            ("/data/backups", "ProtectHome=yes", None),
            ("/disk/b", "ReadWritePaths=-/var/backups/stentor", read_write),
            ("/disk/b", "ReadWritePaths=-/disk/bb /other/disk/b", read_write),
            ("/disk/b", "ReadWritePaths=-/var/backups/stentor -/disk/b", None),
            ("/disk/b", "ReadWritePaths=/disk/", None),
            ("/run/user/b/c", "ProtectHome=yes\nReadWritePaths=-/run/user/b/c", in_home),
            ("/run/user/b/c", "ProtectHome=tmpfs\nReadWritePaths=-/run/user/b/c", in_home),
            ("/run/user/b/c", "ProtectHome=tmpfs\nBindPaths=-/run/user/b/c:/run/user/b/c:rbind", None),
            ("/run/user/b/c", "ProtectHome=read-only\nReadWritePaths=-/run/user/b", None),
        ] {
            let service = ServiceProperties(format!("ProtectSystem=strict\n{properties}\n"));
            let obstacle = service.obstacle(Path::new(folder), Path::new("/data"));
            let lines =
                obstacle.as_deref().and_then(|text| text.split("Add ").nth(1)?.split(" under").next());
            assert_eq!(lines, expected, "{folder} with {properties}");
        }
    }
}
