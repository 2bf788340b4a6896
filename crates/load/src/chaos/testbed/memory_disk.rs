//! A disk that can be filled: a tmpfs, which only the processes of this run see.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::{Duration, Instant};

use super::private_folder;
use super::process::{self, CleanupGuard};
use crate::chaos::history::{Millis, pause};

/// Is set once this program runs in a mount namespace of its own.
const NAMESPACE_VARIABLE: &str = "STENTOR_CHAOS_HAS_NAMESPACE";
/// The usual size. A tmpfs takes only the memory that is used.
const USUAL_SIZE: &str = "50%";
/// The space that is left for the filler when the disk shrinks. The files in use may grow by as much meanwhile.
const FILLER_BYTES: u64 = 48 << 20;

pub(crate) struct MemoryDisk {
    folder: PathBuf,
    guard: Rc<CleanupGuard>,
}

impl MemoryDisk {
    /// Returns whether this process may mount such a disk. That needs root, and is forbidden in most containers.
    pub(crate) fn is_supported() -> bool {
        let mut mount = Command::new("unshare");
        mount.args(["--mount", "mount", "-t", "tmpfs", "none"]).arg(std::env::temp_dir());
        mount.output().is_ok_and(|output| output.status.success())
    }

    /// Starts this program again in a mount namespace of its own, unless it has one. So no mount outlasts the run.
    pub(crate) fn enter_namespace() -> Result<(), String> {
        if std::env::var_os(NAMESPACE_VARIABLE).is_some() {
            return Ok(());
        }
        let program =
            std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
        let mut unshare = Command::new("unshare");
        unshare.arg("--mount").arg(program).args(std::env::args_os().skip(1)).env(NAMESPACE_VARIABLE, "1");
        Err(format!("cannot start unshare: {}", unshare.exec()))
    }

    /// Mounts an empty disk on a new folder. The guard unmounts the database's folders whose names end in `.disk`.
    pub(super) async fn mount(guard: &Rc<CleanupGuard>, folder: PathBuf) -> Result<Self, String> {
        private_folder(&folder)?;
        let options = format!("mode=700,size={USUAL_SIZE}");
        process::run(guard, Command::new("mount").args(["-t", "tmpfs", "-o", &options, "none"]).arg(&folder))
            .await?;
        Ok(Self { folder, guard: guard.clone() })
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Leaves no free space for this time. Files can still be overwritten.
    pub(super) async fn keep_full(&self, duration: Millis) -> Result<(), String> {
        let path = self.folder.join("filler");
        let failed = |error: std::io::Error| format!("{}: {error}", path.display());
        let usage = rustix::fs::statvfs(&self.folder).map_err(|error| failed(error.into()))?;
        let used = (usage.f_blocks - usage.f_bfree) * usage.f_frsize;
        self.resize(&(used + FILLER_BYTES).to_string()).await?;
        let mut filler = File::create(&path).map_err(failed)?;
        let block = vec![0; 1 << 20];
        let end = Instant::now() + Duration::from_millis(duration);
        while Instant::now() < end {
            match filler.write_all(&block) {
                Ok(()) => {}
                // Space that others free is taken too.
                Err(error) if error.kind() == ErrorKind::StorageFull => pause(100).await,
                Err(error) => return Err(failed(error)),
            }
        }
        self.resize(USUAL_SIZE).await?;
        std::fs::remove_file(&path).map_err(failed)
    }

    async fn resize(&self, size: &str) -> Result<(), String> {
        let options = format!("remount,size={size}");
        process::run(&self.guard, Command::new("mount").args(["-o", &options]).arg(&self.folder))
            .await
            .map(drop)
    }
}
