//! A value that is loaded from system files, and reloaded when they change.

use parking_lot::Mutex;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// For each file that exists: its inode, its size, and the time of its last change.
type FileStamps = Vec<Option<(u64, u64, i64, i64)>>;

pub(super) struct FileBackedCache<T> {
    files: Vec<PathBuf>,
    load: Box<dyn Fn() -> T + Send + Sync>,
    cached: Mutex<(FileStamps, T)>,
}

fn stamps(files: &[PathBuf]) -> FileStamps {
    let stamp = |file: &PathBuf| {
        file.metadata()
            .ok()
            .map(|metadata| (metadata.ino(), metadata.len(), metadata.ctime(), metadata.ctime_nsec()))
    };
    files.iter().map(stamp).collect()
}

impl<T: Clone> FileBackedCache<T> {
    pub(super) fn new(files: Vec<PathBuf>, load: impl Fn() -> T + Send + Sync + 'static) -> Self {
        let cached = Mutex::new((stamps(&files), load()));
        Self { files, load: Box::new(load), cached }
    }

    /// Returns the value. Reloads it first if a file has changed.
    pub(super) fn get(&self) -> T {
        let mut cached = self.cached.lock();
        let stamps = stamps(&self.files);
        if cached.0 != stamps {
            *cached = (stamps, (self.load)());
        }
        cached.1.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::FileBackedCache;
    use std::sync::Arc;

    #[test]
    fn value_is_reloaded_when_its_file_changes() {
        let file = std::env::temp_dir().join(format!("stentor-watched-{}", std::process::id()));
        let path = file.clone();
        let cache =
            FileBackedCache::new(vec![file.clone()], move || Arc::new(std::fs::read_to_string(&path).ok()));
        assert_eq!(*cache.get(), None);
        for text in ["", "nameserver 127.0.0.1"] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(cache.get().as_deref(), Some(text));
        }
        assert!(Arc::ptr_eq(&cache.get(), &cache.get()), "without a change, the value stays");
        std::fs::remove_file(&file).unwrap();
    }
}
