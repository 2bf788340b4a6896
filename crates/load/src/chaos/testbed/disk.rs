//! A disk whose power can be cut: an ext4 file system in an image file, which only its server has mounted.
//!
//! The image has what the server has synced. All else is still in the memory of the mounted file system. So a copy of
//! the image is the disk after a power cut.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;

use super::process::{self, CleanupGuard};

/// The image takes only the space that is used.
const BYTES: u64 = 16 << 30;
/// Mounts the image on the folder, and runs a command. The kernel commits nothing by itself during a usual run.
const MOUNT: &str =
    r#"mount -o loop,commit=600,noinit_itable "$1" "$2" && chmod 700 "$2" && shift 2 && exec "$@""#;

pub(crate) struct DiskImage {
    folder: PathBuf,
    guard: Rc<CleanupGuard>,
}

impl DiskImage {
    /// Returns whether this process may mount images. That needs root, and is forbidden in most containers.
    pub(crate) fn is_supported() -> bool {
        let unshares = || Command::new("unshare").args(["--mount", "true"]).output();
        File::options().write(true).open("/dev/loop-control").is_ok()
            && unshares().is_ok_and(|output| output.status.success())
    }

    /// Makes an empty disk for this folder.
    pub(super) async fn format(guard: &Rc<CleanupGuard>, folder: PathBuf) -> Result<Self, String> {
        let disk = Self { folder, guard: guard.clone() };
        let image = disk.image();
        File::create(&image).and_then(|file| file.set_len(BYTES)).map_err(|error| failed(&image, &error))?;
        let options = ["-q", "-E", "lazy_itable_init=1,lazy_journal_init=1"];
        process::run(guard, Command::new("mkfs.ext4").args(options).arg(image)).await?;
        Ok(disk)
    }

    fn image(&self) -> PathBuf {
        self.folder.with_extension("image")
    }

    /// The arguments of `unshare` that mount this disk for the program that follows them. The mount ends with it.
    pub(super) fn mount_arguments(&self) -> Vec<PathBuf> {
        let words = ["--mount", "sh", "-c", MOUNT, "mount"].map(PathBuf::from);
        words.into_iter().chain([self.image(), self.folder.clone()]).collect()
    }

    /// Keeps only what is on the disk now. The server must be frozen, and `kill` must end it.
    pub(super) async fn cut_power(&self, kill: impl Future<Output = ()>) -> Result<(), String> {
        let image = self.image();
        let copy = self.folder.with_extension("copy");
        let changed = || {
            image.metadata().and_then(|metadata| metadata.modified()).map_err(|error| failed(&image, &error))
        };
        // A sync that the server has begun still writes. A copy made meanwhile would not be a consistent snapshot.
        loop {
            let before = changed()?;
            process::run(&self.guard, Command::new("cp").arg("--sparse=always").args([&image, &copy]))
                .await?;
            if changed()? == before {
                break;
            }
        }
        kill.await;
        std::fs::rename(copy, &image).map_err(|error| failed(&image, &error))
    }
}

fn failed(image: &Path, error: &std::io::Error) -> String {
    format!("{}: {error}", image.display())
}
