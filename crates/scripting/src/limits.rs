//! The limits of the interpreter. Those of values and actions are in `stentor_entities::scripts`.

use std::time::Duration;

/// Steps of one call: loop iterations, function calls, and pattern match attempts. They take some milliseconds.
pub(crate) const STEPS_MAX: u64 = 200_000;
/// Bytes of a text that count as one step when a function reads or makes it.
pub(crate) const STEP_BYTES: usize = 32;
/// The CPU time of one call. It only ends calls whose single steps are slow, such as those that copy megabytes.
pub(crate) const CPU_TIME_MAX: Duration = Duration::from_millis(250);
/// Steps between two checks of the CPU time.
pub(crate) const STEPS_PER_TIME_CHECK: u64 = 64;
/// The memory of one interpreter.
pub(crate) const MEMORY_BYTES_MAX: usize = 16 << 20;
/// With more garbage, it is collected before the next call. Luau does not collect when an allocation fails.
pub(crate) const GARBAGE_BYTES_MAX: usize = MEMORY_BYTES_MAX / 4;
/// The size of a value that leaves the interpreter, and its depth.
pub(crate) const VALUE_BYTES_MAX: usize = 512 * 1024;
pub(crate) const VALUE_DEPTH_MAX: usize = 32;
/// Compiled regular expressions that an interpreter keeps, and the size of each.
pub(crate) const REGEXES_MAX: usize = 64;
pub(crate) const REGEX_BYTES_MAX: usize = 8 << 20;
/// Characters of a line in the log, and of the reason of a failure.
pub(crate) const LINE_CHARS_MAX: usize = 1_000;
/// Lines of one script in the log, in a second.
pub(crate) const LINES_PER_SECOND_MAX: u64 = 20;
