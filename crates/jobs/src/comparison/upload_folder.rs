//! Tells folders of uploads apart, by a random number in a file. Their paths say nothing: equal ones may be different
//! disks, and a shared folder may be mounted anywhere.

use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, ErrorKind};
use std::path::Path;

use serde::{Deserialize, Serialize};

const FILE: &str = "folder-id";

/// A member's folder of uploads.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct UploadFolder {
    pub(super) id: u64,
    /// True if it has had a file. A cluster that nobody uploads to needs no shared folder.
    pub(super) is_used: bool,
}

impl UploadFolder {
    /// Reads the folder. This blocks.
    pub(super) fn read(folder: &Path) -> io::Result<Self> {
        Ok(Self { id: id(folder)?, is_used: fs::read_dir(folder.join("files"))?.next().is_some() })
    }
}

/// The folder's number. The first member that asks creates it.
fn id(folder: &Path) -> io::Result<u64> {
    let path = folder.join(FILE);
    if !path.try_exists()? {
        let id = RandomState::new().hash_one(());
        // The link appears with its whole content, and only one of several members succeeds.
        let draft = folder.join("incoming").join(id.to_string());
        fs::write(&draft, format!("{id}\n"))?;
        let linked = fs::File::open(&draft)?.sync_all().and_then(|()| fs::hard_link(&draft, &path));
        fs::remove_file(draft)?;
        linked.or_else(|error| if error.kind() == ErrorKind::AlreadyExists { Ok(()) } else { Err(error) })?;
    }
    fs::read_to_string(path)?.trim().parse().map_err(io::Error::other)
}
