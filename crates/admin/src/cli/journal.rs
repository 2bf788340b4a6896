//! The priorities of lines in systemd's journal. Without one, the journal files each line as "info".

use std::sync::LazyLock;

use tracing::Level;

/// True if the standard error output leads to the journal. A process can inherit the variable without the stream, so
/// systemd.exec(5) requires a comparison of the device and the inode.
static IS_JOURNAL: LazyLock<bool> = LazyLock::new(|| {
    let (Ok(journal), Ok(stream)) = (std::env::var("JOURNAL_STREAM"), rustix::fs::fstat(std::io::stderr()))
    else {
        return false;
    };
    journal == format!("{}:{}", stream.st_dev, stream.st_ino)
});

/// The text that must precede a line of this level on the standard error output (sd-daemon(3)). The journal removes
/// it. It is empty if the output leads elsewhere.
pub fn journal_prefix(level: Level) -> &'static str {
    if !*IS_JOURNAL {
        return "";
    }
    match level {
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        Level::INFO => "<6>",
        Level::DEBUG | Level::TRACE => "<7>",
    }
}
