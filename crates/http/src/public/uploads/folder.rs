//! The folder of uploaded files, which the members of a cluster share. `files/` has them by name. `owners/` has a
//! link to each file by account, which is no copy. `incoming/` has incomplete files, and `notes/` the notes.

use std::fs;
use std::io::Read as _;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use actix_files::NamedFile;
use actix_web::{HttpRequest, HttpResponse, web};
use futures_util::stream::{self, LocalBoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use stentor_files::unix_time;
use stentor_files::{create_folder, sync_folder, sync_name};
use stentor_transfer::PART_BYTES;
use stentor_upload::Space;

use super::body::Body;
use super::storage::{self, Doing, File, NOTES, Refusal, Storage};
use crate::limits::{INCOMPLETE_TIME, RESERVE_BYTES, RESERVE_PARTS};

/// The folder.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) path: PathBuf,
    /// See [`super::UploadSettings::reserve_bytes`].
    pub(super) reserve_bytes: Option<u64>,
    pub(super) space: Arc<Space>,
}

/// An attempt to upload a file. Its entry in `incoming/` is removed when this is dropped.
#[derive(Debug)]
struct Incoming {
    path: PathBuf,
    content: fs::File,
}

impl Drop for Incoming {
    fn drop(&mut self) {
        // If this fails, the entry is removed when it is old.
        let _ = fs::remove_file(&self.path);
    }
}

/// Creates the folder and its parts.
pub(super) fn create_all(path: &Path) -> io::Result<()> {
    ["files", "owners", "incoming"].iter().try_for_each(|part| create(&path.join(part)))
}

impl Storage for Arc<Folder> {
    fn store<'a>(&'a self, file: &'a File, mut body: Body) -> Doing<'a, ()> {
        Box::pin(async move {
            let (begun, finished) = (file.clone(), file.clone());
            let mut incoming = blocking(self, move |folder| folder.begin(&begun)).await?;
            while let Some(part) = body.next().await? {
                incoming = blocking(self, move |folder| {
                    incoming.content.write_all(&part)?;
                    folder.measure();
                    Ok(incoming)
                })
                .await?;
            }
            blocking(self, move |folder| folder.finish(&finished, &incoming)).await
        })
    }

    fn serve<'a>(&'a self, name: &'a str, request: &'a HttpRequest) -> Doing<'a, HttpResponse> {
        Box::pin(async move {
            match NamedFile::open(self.file(name)?) {
                Ok(file) => Ok(file.into_response(request)),
                Err(error) if error.kind() == ErrorKind::NotFound => Err(Refusal::Missing),
                Err(error) => Err(error.into()),
            }
        })
    }

    fn time_of<'a>(&'a self, name: &'a str) -> Doing<'a, Option<Duration>> {
        let path = self.file(name).ok();
        Box::pin(blocking(self, move |_| match path.map(|path| path.metadata()?.modified()).transpose() {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            time => Ok(time?.map(|time| time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default())),
        }))
    }

    fn read<'a>(&'a self, name: &'a str, offset: u64) -> Doing<'a, Vec<u8>> {
        let path = self.file(name);
        Box::pin(blocking(self, move |_| {
            let (mut part, mut file) = match fs::File::open(path?) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Err(Refusal::Missing),
                file => (Vec::new(), file?),
            };
            io::Seek::seek(&mut file, io::SeekFrom::Start(offset))?;
            io::Read::take(file, PART_BYTES as u64).read_to_end(&mut part)?;
            Ok(part)
        }))
    }

    fn files_of<'a>(&'a self, account: &'a str) -> Doing<'a, Vec<File>> {
        let owner = self.owner(account);
        Box::pin(blocking(self, move |_| Ok(files(&owner)?)))
    }

    fn all_files(&self) -> LocalBoxStream<'_, Result<Vec<File>, Refusal>> {
        let owners = blocking(self, |folder| Ok(entries(&folder.path.join("owners"))?));
        let portions = stream::once(owners).flat_map(move |owners| match owners {
            Ok(owners) => stream::iter(owners)
                .then(move |owner| blocking(self, move |_| Ok(files(&owner)?)))
                .boxed_local(),
            Err(error) => stream::iter([Err(error)]).boxed_local(),
        });
        portions.boxed_local()
    }

    fn remove<'a>(&'a self, file: &'a File) -> Doing<'a, ()> {
        let (published, link) = (self.file(&file.name), self.owner(&file.account).join(&file.name));
        Box::pin(blocking(self, move |folder| {
            for path in published.into_iter().chain([link]) {
                ignoring(ErrorKind::NotFound, fs::remove_file(path))?;
            }
            folder.measure();
            Ok(())
        }))
    }

    fn note(&self, path: String) -> Doing<'_, ()> {
        Box::pin(blocking(self, move |folder| {
            let path = folder.path.join(NOTES).join(path);
            path.parent().map_or(Ok(()), create)?;
            fs::File::create(&path)?;
            Ok(sync_name(&path)?)
        }))
    }

    fn forget(&self, path: String) -> Doing<'_, ()> {
        Box::pin(blocking(self, move |folder| {
            let path = folder.path.join(NOTES).join(path);
            ignoring(ErrorKind::NotFound, fs::remove_file(&path))?;
            // This fails if it has further notes.
            let _ = path.parent().map(fs::remove_dir);
            Ok(())
        }))
    }

    fn notes(&self, folder: String) -> LocalBoxStream<'_, Result<Vec<String>, Refusal>> {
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

    fn tidy(&self, is_thorough: bool) -> Doing<'_, ()> {
        Box::pin(blocking(self, move |folder| {
            folder.remove_incomplete()?;
            Ok(if is_thorough { folder.remove_empty_owners() } else { Ok(()) }?)
        }))
    }

    fn refresh(&self) {
        self.measure();
    }
}

async fn blocking<T: Send + 'static>(
    folder: &Arc<Folder>,
    work: impl FnOnce(&Folder) -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Refusal> {
    let folder = Arc::clone(folder);
    web::block(move || work(&folder)).await.map_err(io::Error::other)?
}

impl Folder {
    /// The path of a file.
    fn file(&self, name: &str) -> Result<PathBuf, Refusal> {
        Ok(self.path.join(storage::path(name).ok_or(Refusal::Missing)?))
    }

    /// An account's folder.
    fn owner(&self, account: &str) -> PathBuf {
        self.path.join("owners").join(account.replace('/', "_"))
    }

    /// Begins an upload. Each attempt has an entry of its own, because an older one may be open at another member, or
    /// left by a process that died.
    fn begin(&self, file: &File) -> Result<Incoming, Refusal> {
        if self.file(&file.name)?.exists() {
            return Err(Refusal::Exists);
        }
        let path = self.path.join("incoming").join(format!("{}.{}", file.name, file.time.as_nanos()));
        let content = fs::OpenOptions::new().write(true).create_new(true).open(&path)?;
        Ok(Incoming { path, content })
    }

    /// Publishes a complete file, unless another attempt was first. It is on disk when this returns.
    fn finish(&self, file: &File, incoming: &Incoming) -> Result<(), Refusal> {
        incoming.content.sync_all()?;
        let (owner, path) = (self.owner(&file.account), self.file(&file.name)?);
        let shard = path.parent().ok_or(Refusal::Missing)?;
        create(&owner)?;
        create(shard)?;
        // In this order, every published file can be found by its owner.
        ignoring(ErrorKind::AlreadyExists, fs::hard_link(&incoming.path, owner.join(&file.name)))?;
        sync_folder(&owner)?;
        match fs::hard_link(&incoming.path, &path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(Refusal::Exists),
            linked => linked?,
        }
        Ok(sync_folder(shard)?)
    }

    /// Removes uploads that were never finished.
    fn remove_incomplete(&self) -> io::Result<()> {
        let incoming = self.path.join("incoming");
        for file in
            files(&incoming)?.iter().filter(|file| unix_time().saturating_sub(file.time) > INCOMPLETE_TIME)
        {
            ignoring(ErrorKind::NotFound, fs::remove_file(incoming.join(&file.name)))?;
        }
        Ok(())
    }

    /// Removes the empty folders of accounts.
    fn remove_empty_owners(&self) -> io::Result<()> {
        for owner in entries(&self.path.join("owners"))? {
            // A new folder is about to get its first file.
            let changed = owner.metadata().and_then(|about| about.modified());
            if changed.is_ok_and(|changed| changed.elapsed().is_ok_and(|age| age > INCOMPLETE_TIME)) {
                // This fails if it has files.
                let _ = fs::remove_dir(owner);
            }
        }
        Ok(())
    }

    /// Measures the free space of the disk. Some network file systems do not know their size.
    fn measure(&self) {
        let disk = rustix::fs::statvfs(&self.path).ok().filter(|disk| disk.f_blocks > 0);
        self.space.set_on_disk(disk.map(|disk| {
            let [size, free] =
                [disk.f_blocks, disk.f_bavail].map(|blocks| blocks.saturating_mul(disk.f_frsize));
            free.saturating_sub(self.reserve_bytes.unwrap_or(RESERVE_BYTES.min(size / RESERVE_PARTS)))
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
fn files(owner: &Path) -> io::Result<Vec<File>> {
    let mut files = Vec::new();
    for path in entries(owner)? {
        // Another member may have removed it meanwhile.
        let Ok(about) = path.metadata() else { continue };
        let time = about.modified()?.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        files.push(File { account: name(owner), name: name(&path), bytes: about.len(), time });
    }
    Ok(files)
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

    #[test]
    fn first_complete_attempt_is_the_file() {
        let place = tempfile::tempdir().expect("a folder");
        create_all(place.path()).expect("a folder");
        let folder = Folder { path: place.path().to_owned(), reserve_bytes: None, space: Arc::default() };
        let attempt = |seconds| File {
            account: "romeo@montague.lit".to_owned(),
            name: "a".repeat(32),
            bytes: 1,
            time: Duration::from_secs(seconds),
        };
        let [older, mut newer] = [1, 2].map(|time| folder.begin(&attempt(time)).expect("a new file"));
        newer.content.write_all(b"n").expect("room");
        folder.finish(&attempt(2), &newer).expect("the first");
        assert!(matches!(folder.finish(&attempt(1), &older), Err(Refusal::Exists)));
        assert!(matches!(folder.begin(&attempt(3)), Err(Refusal::Exists)));
        drop((older, newer));
        assert_eq!(fs::read(folder.file(&attempt(1).name).expect("a name")).expect("a file"), b"n");
        assert!(entries(&place.path().join("incoming")).expect("a folder").is_empty());
        assert!(folder.file("../../../../../../../etc/passwd..").is_err());
    }
}
