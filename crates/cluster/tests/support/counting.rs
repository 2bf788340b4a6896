//! Counts the allocations of a thread.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

struct CountingAllocator;

thread_local! {
    static ALLOCATIONS: Cell<usize> = const { Cell::new(0) };
    static HELD: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

fn count(times: usize, bytes: isize) {
    // A thread that is ending is no longer counted.
    let _ = ALLOCATIONS.try_with(|count| count.set(count.get() + times));
    let _ = HELD.try_with(|held| {
        held.set(held.get() + bytes);
        let _ = PEAK.try_with(|most| most.set(most.get().max(held.get())));
    });
}

#[expect(unsafe_code, reason = "an allocator can be counted in no other way; each call goes on as it came")]
// SAFETY: every call goes to the system's allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(1, layout.size() as isize);
        // SAFETY: the caller's guarantees hold for the system's allocator too.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(0, -(layout.size() as isize));
        // SAFETY: the caller's guarantees hold for the system's allocator too.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Returns the result of `work`, the number of its allocations, and the most bytes that it held at a time.
pub(crate) fn counted<T>(work: impl FnOnce() -> T) -> (T, usize, usize) {
    let times = ALLOCATIONS.get();
    let held = HELD.get();
    PEAK.set(held);
    let result = work();
    (result, ALLOCATIONS.get() - times, usize::try_from(PEAK.get() - held).unwrap_or(0))
}

/// Number of bytes that `work` freed.
pub(crate) fn freed(work: impl FnOnce()) -> usize {
    let held = HELD.get();
    work();
    usize::try_from(held - HELD.get()).unwrap_or(0)
}
