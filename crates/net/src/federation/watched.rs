//! A value that is made from files of the system, and made again when they change.

use parking_lot::Mutex;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// For each file that exists: its inode, its size, and the time of its last change.
type Stamps = Vec<Option<(u64, u64, i64, i64)>>;

pub(super) struct Watched<T> {
    files: Vec<PathBuf>,
    make: Box<dyn Fn() -> T + Send + Sync>,
    made: Mutex<(Stamps, T)>,
}

fn stamps(files: &[PathBuf]) -> Stamps {
    let stamp =
        |file: &PathBuf| file.metadata().ok().map(|it| (it.ino(), it.len(), it.ctime(), it.ctime_nsec()));
    files.iter().map(stamp).collect()
}

impl<T: Clone> Watched<T> {
    pub(super) fn new(files: Vec<PathBuf>, make: impl Fn() -> T + Send + Sync + 'static) -> Self {
        let made = Mutex::new((stamps(&files), make()));
        Self { files, make: Box::new(make), made }
    }

    /// The value for the files as they are now.
    pub(super) fn get(&self) -> T {
        let mut made = self.made.lock();
        let stamps = stamps(&self.files);
        if made.0 != stamps {
            *made = (stamps, (self.make)());
        }
        made.1.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::Watched;
    use std::sync::Arc;

    #[test]
    fn value_follows_its_file() {
        let file = std::env::temp_dir().join(format!("stentor-watched-{}", std::process::id()));
        let path = file.clone();
        let watched = Watched::new(vec![file.clone()], move || Arc::new(std::fs::read_to_string(&path).ok()));
        assert_eq!(*watched.get(), None);
        for text in ["", "nameserver 127.0.0.1"] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(watched.get().as_deref(), Some(text));
        }
        assert!(Arc::ptr_eq(&watched.get(), &watched.get()), "without a change, the value stays");
        std::fs::remove_file(&file).unwrap();
    }
}
