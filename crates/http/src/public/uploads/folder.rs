//! The folder of uploaded files, which the members of a cluster share. `files/` has them by name. `owners/` has a
//! hard link to each file by account. `incoming/` has incomplete files, and `notes/` the notes.

use std::fs;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use actix_files::NamedFile;
use actix_web::{HttpRequest, HttpResponse, web};
use futures_util::stream::{self, LocalBoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use stentor_files::{create_folder, sync_folder, sync_name, system_time, unix_time};
use stentor_transfer::CHUNK_BYTES;
use stentor_upload::UploadSpace;

use super::body::UploadBody;
use super::file_names;
use super::storage::{self, NOTES, StorageFuture, UploadError, UploadStorage, UploadedFile};
use crate::limits::{INCOMPLETE_UPLOAD_TTL, RESERVE_BYTES, RESERVE_DIVISOR};

/// Stores uploaded files in a folder.
#[derive(Debug)]
pub(super) struct FolderStorage {
    pub(super) path: PathBuf,
    /// See [`super::UploadSettings::reserve_bytes`].
    pub(super) reserve_bytes: Option<u64>,
    pub(super) space: Arc<UploadSpace>,
}

/// An attempt to upload a file. Its entry in `incoming/` is removed when this is dropped.
#[derive(Debug)]
struct PartialFile {
    path: PathBuf,
    content: fs::File,
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        // If this fails, the entry is removed when it is old.
        let _ = fs::remove_file(&self.path);
    }
}

/// Creates the folder and its subfolders.
pub(super) fn create_all(path: &Path) -> io::Result<()> {
    ["files", "owners", "incoming"].iter().try_for_each(|part| create(&path.join(part)))
}

impl UploadStorage for Arc<FolderStorage> {
    fn store<'a>(&'a self, file: &'a UploadedFile, mut body: UploadBody) -> StorageFuture<'a, ()> {
        Box::pin(async move {
            let begun = file.clone();
            let finished = file.clone();
            let mut incoming = blocking(self, move |folder| folder.begin(&begun)).await?;
            while let Some(chunk) = body.next_chunk().await? {
                incoming = blocking(self, move |folder| {
                    incoming.content.write_all(&chunk)?;
                    folder.measure_free_space();
                    Ok(incoming)
                })
                .await?;
            }
            blocking(self, move |folder| folder.finish(&finished, &incoming)).await
        })
    }

    fn serve<'a>(&'a self, name: &'a str, request: &'a HttpRequest) -> StorageFuture<'a, HttpResponse> {
        Box::pin(async move {
            match NamedFile::open(self.file_path(name)?) {
                Ok(file) => Ok(file.into_response(request)),
                Err(error) if error.kind() == ErrorKind::NotFound => Err(UploadError::NotFound),
                Err(error) => Err(error.into()),
            }
        })
    }

    fn describe<'a>(&'a self, name: &'a str) -> StorageFuture<'a, Option<UploadedFile>> {
        let path = self.file_path(name).ok();
        Box::pin(blocking(self, move |_| match path.map(|path| file_at(&path, String::new())).transpose() {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            file => Ok(file?),
        }))
    }

    fn read<'a>(&'a self, name: &'a str, offset: u64) -> StorageFuture<'a, Vec<u8>> {
        let path = self.file_path(name);
        Box::pin(blocking(self, move |_| {
            let mut file = match fs::File::open(path?) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Err(UploadError::NotFound),
                file => file?,
            };
            let mut chunk = Vec::new();
            io::Seek::seek(&mut file, io::SeekFrom::Start(offset))?;
            io::Read::take(file, CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
            Ok(chunk)
        }))
    }

    fn account_files<'a>(&'a self, account: &'a str) -> StorageFuture<'a, Vec<UploadedFile>> {
        let owner = self.owner_path(account);
        Box::pin(blocking(self, move |_| Ok(files(&owner)?)))
    }

    fn all_files(&self) -> LocalBoxStream<'_, Result<Vec<UploadedFile>, UploadError>> {
        let owners = blocking(self, |folder| Ok(entries(&folder.path.join("owners"))?));
        let batches = stream::once(owners).flat_map(move |owners| match owners {
            Ok(owners) => stream::iter(owners)
                .then(move |owner| blocking(self, move |_| Ok(files(&owner)?)))
                .boxed_local(),
            Err(error) => stream::iter([Err(error)]).boxed_local(),
        });
        batches.boxed_local()
    }

    fn remove<'a>(&'a self, file: &'a UploadedFile) -> StorageFuture<'a, bool> {
        let published = self.file_path(&file.name);
        let link = self.owner_path(&file.account).join(&file.name);
        Box::pin(blocking(self, move |folder| {
            if let Ok(published) = published {
                ignoring(ErrorKind::NotFound, fs::remove_file(published))?;
            }
            ignoring(ErrorKind::NotFound, fs::remove_file(link))?;
            folder.measure_free_space();
            Ok(false)
        }))
    }

    fn remove_owner<'a>(&'a self, account: &'a str) -> StorageFuture<'a, ()> {
        let owner = self.owner_path(account);
        // A crash during the removal of a note leaves its empty folders.
        let names = self.path.join(NOTES).join(file_names::account_folder(account));
        Box::pin(blocking(self, move |_| {
            ignoring(ErrorKind::NotFound, fs::remove_dir_all(names))?;
            Ok(ignoring(ErrorKind::NotFound, fs::remove_dir(owner))?)
        }))
    }

    fn create_note(&self, path: String) -> StorageFuture<'_, ()> {
        Box::pin(blocking(self, move |folder| {
            let path = folder.path.join(NOTES).join(path);
            if let Some(parent) = path.parent() {
                create(parent)?;
            }
            fs::File::create(&path)?;
            Ok(sync_name(&path)?)
        }))
    }

    fn remove_note(&self, path: String) -> StorageFuture<'_, ()> {
        Box::pin(blocking(self, move |folder| {
            let path = folder.path.join(NOTES).join(path);
            ignoring(ErrorKind::NotFound, fs::remove_file(&path))?;
            // Removing a folder fails if it has further notes. The folder above it may be named after an account.
            let notes = folder.path.join(NOTES);
            for parent in path.ancestors().skip(1).take_while(|parent| *parent != notes) {
                if fs::remove_dir(parent).is_err() {
                    break;
                }
            }
            Ok(())
        }))
    }

    fn list_notes(&self, folder: String) -> LocalBoxStream<'_, Result<Vec<String>, UploadError>> {
        let root = self.path.join(NOTES).join(folder);
        let parts = blocking(self, move |_| {
            let mut parts = entries(&root)?;
            parts.sort();
            Ok(stream::iter(parts).map(Ok))
        });
        let read = move |part: PathBuf| {
            blocking(self, move |_| match part.is_dir() {
                true => {
                    Ok(entries(&part)?.iter().map(|note| format!("{}/{}", name(&part), name(note))).collect())
                }
                false => Ok(vec![name(&part)]),
            })
        };
        stream::once(parts).try_flatten().and_then(read).boxed_local()
    }

    fn clean_up(&self, expiry_time: Duration, is_thorough: bool) -> StorageFuture<'_, ()> {
        Box::pin(blocking(self, move |folder| {
            folder.remove_incomplete(expiry_time)?;
            if is_thorough {
                folder.remove_empty_owners()?;
            }
            Ok(())
        }))
    }

    fn refresh(&self) {
        self.measure_free_space();
    }
}

async fn blocking<T: Send + 'static>(
    folder: &Arc<FolderStorage>,
    work: impl FnOnce(&FolderStorage) -> Result<T, UploadError> + Send + 'static,
) -> Result<T, UploadError> {
    let folder = Arc::clone(folder);
    web::block(move || work(&folder)).await.map_err(io::Error::other)?
}

impl FolderStorage {
    /// The folder of a server that now uses a bucket. It gets no new files, so its space does not matter.
    pub(super) fn former(path: PathBuf) -> Arc<Self> {
        Arc::new(Self { path, reserve_bytes: None, space: Arc::default() })
    }

    /// The path of a file.
    fn file_path(&self, name: &str) -> Result<PathBuf, UploadError> {
        Ok(self.path.join(storage::path(name).ok_or(UploadError::NotFound)?))
    }

    /// An account's folder.
    fn owner_path(&self, account: &str) -> PathBuf {
        self.path.join("owners").join(account.replace('/', "_"))
    }

    /// Begins an upload. Each attempt has an entry of its own, because an older one may be open at another member, or
    /// left by a process that died.
    fn begin(&self, file: &UploadedFile) -> Result<PartialFile, UploadError> {
        if self.file_path(&file.name)?.exists() {
            return Err(UploadError::AlreadyExists);
        }
        let path = self.path.join("incoming").join(format!("{}.{}", file.name, file.time.as_nanos()));
        let content = fs::OpenOptions::new().write(true).create_new(true).open(&path)?;
        Ok(PartialFile { path, content })
    }

    /// Publishes a complete file, unless another attempt was first. It is on disk when this returns.
    fn finish(&self, file: &UploadedFile, partial_file: &PartialFile) -> Result<(), UploadError> {
        if system_time().is_none() {
            // The system has dated the file 1970.
            partial_file.content.set_modified(SystemTime::UNIX_EPOCH + unix_time())?;
        }
        partial_file.content.sync_all()?;
        let owner = self.owner_path(&file.account);
        let path = self.file_path(&file.name)?;
        let shard = path.parent().ok_or(UploadError::NotFound)?;
        create(&owner)?;
        create(shard)?;
        // In this order, every published file can be found by its owner.
        ignoring(ErrorKind::AlreadyExists, fs::hard_link(&partial_file.path, owner.join(&file.name)))?;
        sync_folder(&owner)?;
        match fs::hard_link(&partial_file.path, &path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(UploadError::AlreadyExists),
            linked => linked?,
        }
        Ok(sync_folder(shard)?)
    }

    /// Removes uploads that were never finished.
    fn remove_incomplete(&self, expiry_time: Duration) -> io::Result<()> {
        let incoming = self.path.join("incoming");
        for file in files(&incoming)?
            .iter()
            .filter(|file| expiry_time.saturating_sub(file.time) > INCOMPLETE_UPLOAD_TTL)
        {
            ignoring(ErrorKind::NotFound, fs::remove_file(incoming.join(&file.name)))?;
        }
        Ok(())
    }

    /// Removes the empty folders of accounts.
    fn remove_empty_owners(&self) -> io::Result<()> {
        for owner in entries(&self.path.join("owners"))? {
            // A new folder is about to get its first file.
            let changed = owner.metadata().and_then(|metadata| metadata.modified());
            if changed.is_ok_and(|changed| changed.elapsed().is_ok_and(|age| age > INCOMPLETE_UPLOAD_TTL)) {
                // This fails if it has files.
                let _ = fs::remove_dir(owner);
            }
        }
        Ok(())
    }

    /// Measures the free space of the disk. Some network file systems do not know their size.
    fn measure_free_space(&self) {
        let disk = rustix::fs::statvfs(&self.path).ok().filter(|disk| disk.f_blocks > 0);
        self.space.set_on_disk(disk.map(|disk| {
            let [size, free] =
                [disk.f_blocks, disk.f_bavail].map(|blocks| blocks.saturating_mul(disk.f_frsize));
            free.saturating_sub(self.reserve_bytes.unwrap_or(RESERVE_BYTES.min(size / RESERVE_DIVISOR)))
        }));
    }
}

/// The paths in a folder. It need not exist.
fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        entries => entries?.map(|entry| Ok(entry?.path())).collect(),
    }
}

/// The files in the folder of an account.
fn files(owner: &Path) -> io::Result<Vec<UploadedFile>> {
    // Another member may have removed one meanwhile.
    Ok(entries(owner)?.iter().filter_map(|path| file_at(path, name(owner)).ok()).collect())
}

fn file_at(path: &Path, account: String) -> io::Result<UploadedFile> {
    let metadata = path.metadata()?;
    let time = metadata.modified()?.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Ok(UploadedFile { account, name: name(path), bytes: metadata.len(), time })
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn create(folder: &Path) -> io::Result<()> {
    create_folder(folder, 0o700)
}

/// Treats one kind of error as success.
fn ignoring(kind: ErrorKind, result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == kind { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn first_complete_attempt_is_published() {
        let directory = tempfile::tempdir().expect("a folder");
        create_all(directory.path()).expect("a folder");
        let folder =
            FolderStorage { path: directory.path().to_owned(), reserve_bytes: None, space: Arc::default() };
        let attempt = |seconds| UploadedFile {
            account: "romeo@montague.lit".to_owned(),
            name: "a".repeat(32),
            bytes: 1,
            time: Duration::from_secs(seconds),
        };
        let [older, mut newer] = [1, 2].map(|time| folder.begin(&attempt(time)).expect("a new file"));
        newer.content.write_all(b"n").expect("room");
        folder.finish(&attempt(2), &newer).expect("the first");
        assert_matches!(folder.finish(&attempt(1), &older), Err(UploadError::AlreadyExists));
        assert_matches!(folder.begin(&attempt(3)), Err(UploadError::AlreadyExists));
        drop((older, newer));
        assert_eq!(fs::read(folder.file_path(&attempt(1).name).expect("a name")).expect("a file"), b"n");
        assert!(entries(&directory.path().join("incoming")).expect("a folder").is_empty());
        assert!(folder.file_path("../../../../../../../etc/passwd..").is_err());
    }
}
