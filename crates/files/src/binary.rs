//! Reads a file's bytes unchanged.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::Path;

/// The bytes of the file at `path`, of at most `bytes_max` bytes. Unlike [`crate::read`], it converts nothing.
///
/// # Errors
/// The file cannot be read, is a folder or the like, or is larger.
pub fn read_binary(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let (file, _) = open_bounded(path, bytes_max)?;
    let mut bytes = Vec::new();
    file.take(bytes_max).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Opens a regular file of at most `bytes_max` bytes.
pub(crate) fn open_bounded(path: &Path, bytes_max: u64) -> io::Result<(File, Metadata)> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("is not a regular file"));
    }
    if metadata.len() > bytes_max {
        return Err(io::Error::other(format!("is larger than {bytes_max} bytes")));
    }
    Ok((file, metadata))
}
