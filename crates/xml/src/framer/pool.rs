//! The memory for reading a frame. All streams of a thread share it, so an idle stream has none.

use super::skipper::ElementSkipper;
use crate::XmlError;
use crate::limits::{POOL_MAX, POOLED_BYTES_MAX};
use crate::scanner::{ScanProgress, ScanTarget, XmlScanner};
use std::cell::RefCell;

/// The state of a scan, and the bytes of a frame that arrived in parts.
#[derive(Debug, Default)]
pub(super) struct ScratchBuffer {
    pub(super) scanner: XmlScanner,
    pub(super) buffer: Vec<u8>,
    /// True if the scanner has the declarations of the current stream.
    pub(super) has_inherited: bool,
    /// Takes over from the scanner in an element that exceeds a limit.
    pub(super) skipper: Option<ElementSkipper>,
}

impl ScratchBuffer {
    /// Replaces a skipped element with the first of its empty forms that is within the limits.
    #[cold]
    pub(super) fn replace_element(&mut self, forms: [Vec<u8>; 2], origin: u64) -> Result<(), XmlError> {
        for form in forms {
            self.scanner.begin(ScanTarget::Element, self.scanner.limits, origin);
            if self.scanner.scan(&form) == Ok(ScanProgress::Done) {
                self.scanner.outline.is_emptied = true;
                self.buffer = form;
                return Ok(());
            }
        }
        Err(XmlError::NotWellFormed(origin))
    }
}

thread_local! {
    #[expect(clippy::vec_box, reason = "a framer holds a pointer to its scratch, which moves between them as it is")]
    static POOL: RefCell<Vec<Box<ScratchBuffer>>> = const { RefCell::new(Vec::new()) };
}

/// Returns a scratch buffer that holds no data of any stream.
pub(super) fn acquire() -> Box<ScratchBuffer> {
    // If the pool is not available, because the thread is ending, a new scratch buffer is created.
    POOL.try_with(|pool| pool.borrow_mut().pop()).ok().flatten().unwrap_or_default()
}

/// Returns a scratch buffer to the pool, for the next frame of any stream.
pub(super) fn release(mut scratch: Box<ScratchBuffer>) {
    scratch.buffer.clear();
    scratch.has_inherited = false;
    scratch.skipper = None;
    if scratch.buffer.capacity() > POOLED_BYTES_MAX || scratch.scanner.held_bytes() > POOLED_BYTES_MAX {
        return;
    }
    // If the pool is not available, the scratch buffer is dropped.
    let _ = POOL.try_with(|pool| {
        let mut pool = pool.borrow_mut();
        if pool.len() < POOL_MAX {
            pool.push(scratch);
        }
    });
}
