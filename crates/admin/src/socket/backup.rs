//! Streams a backup over the control socket.

use std::io::{self, ErrorKind, Write};

use stentor_store::Store;
use tokio::net::UnixStream;

use crate::limits::BACKUP_STALL_TIMEOUT;

/// The number of attempts that share `BACKUP_STALL_TIMEOUT`. A write that has sent a part reports success when its
/// timeout ends, so a single long timeout would apply twice.
const WRITE_ATTEMPTS: u32 = 60;

/// Sends a backup. Fails if the peer reads nothing for `BACKUP_STALL_TIMEOUT`.
pub(super) async fn send_backup(store: Store, stream: UnixStream) -> io::Result<()> {
    let stream = stream.into_std()?;
    stream.set_nonblocking(false)?;
    stream.set_write_timeout(Some(BACKUP_STALL_TIMEOUT / WRITE_ATTEMPTS))?;
    let mut writer = RetryingWriter { to: stream, timeouts: 0 };
    tokio::task::spawn_blocking(move || store.export(&mut writer).map(drop).map_err(io::Error::other)).await?
}

/// Retries writes that time out. Once it has given up, all writes fail at once, such as that of a dropped buffer.
struct RetryingWriter<W> {
    to: W,
    /// The number of timeouts since the last successful write.
    timeouts: u32,
}

impl<W: Write> Write for RetryingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        while self.timeouts < WRITE_ATTEMPTS {
            match self.to.write(bytes) {
                Ok(written) => {
                    self.timeouts = 0;
                    return Ok(written);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.timeouts += 1,
                Err(error) => return Err(error),
            }
        }
        let seconds = BACKUP_STALL_TIMEOUT.as_secs();
        Err(io::Error::new(ErrorKind::TimedOut, format!("the reader accepted no data for {seconds} seconds")))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A socket whose next writes time out. The field is their number.
    struct StalledSocket(u32);

    impl Write for StalledSocket {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.0 == 0 {
                return Ok(bytes.len());
            }
            self.0 -= 1;
            Err(ErrorKind::WouldBlock.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn short_stalls_are_retried_and_a_long_one_is_final() {
        let mut writer = RetryingWriter { to: StalledSocket(0), timeouts: 0 };
        for _ in 0..2 {
            writer.to = StalledSocket(WRITE_ATTEMPTS - 1);
            assert_eq!(writer.write(b"row").unwrap(), 3);
        }
        writer.to = StalledSocket(WRITE_ATTEMPTS);
        for _ in 0..2 {
            assert_eq!(writer.write(b"row").unwrap_err().kind(), ErrorKind::TimedOut);
        }
    }
}
