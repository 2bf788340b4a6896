//! The limits of the interpreter. Those of values and actions are in `stentor_entity_core::scripts`.

use std::time::Duration;

/// Steps of one call: loop iterations and function calls. They take some milliseconds.
pub(crate) const STEPS_MAX: u64 = 200_000;
/// Bytes of a text that count as one step when a function reads or makes it.
pub(crate) const STEP_BYTES: usize = 256;
/// The CPU time of one call. It ends calls whose single steps are slow, such as searches in long texts.
pub(crate) const CPU_TIME_MAX: Duration = Duration::from_millis(250);
/// The CPU time of an interpreter's first run of the file, which compiles its regular expressions.
pub(crate) const LOAD_TIME_MAX: Duration = Duration::from_secs(5);
/// The time between two readings of the CPU time, each of which is a system call.
pub(crate) const TIME_CHECK_INTERVAL: Duration = Duration::from_millis(1);
/// The memory of one interpreter.
pub(crate) const MEMORY_BYTES_MAX: usize = 16 << 20;
/// With more garbage, it is collected before the next call. Luau does not collect when an allocation fails.
pub(crate) const GARBAGE_BYTES_MAX: usize = MEMORY_BYTES_MAX / 4;
/// The size of a value that leaves the interpreter, and its depth.
pub(crate) const VALUE_BYTES_MAX: usize = 512 * 1024;
pub(crate) const VALUE_DEPTH_MAX: usize = 32;
/// The memory of the values that one call stores or sends, outside of the interpreter.
pub(crate) const EFFECT_BYTES_MAX: usize = 16 << 20;
/// The text that `json.decode` reads. That is one step, which takes less than the time of a call.
pub(crate) const JSON_BYTES_MAX: usize = 4 << 20;
/// An argument that is an address or a name. The longest address has 3,071 bytes.
pub(crate) const NAME_BYTES_MAX: usize = 4_096;
/// The length of a regular expression, and its Unicode classes. Both take memory before its compiled size is known.
pub(crate) const PATTERN_BYTES_MAX: usize = 128 * 1024;
pub(crate) const PATTERN_CLASSES_MAX: usize = 1_000;
/// The size of one compiled regular expression, and of all that an interpreter keeps.
pub(crate) const REGEX_BYTES_MAX: usize = 8 << 20;
pub(crate) const REGEXES_BYTES_MAX: usize = 32 << 20;
/// The states that one regular expression keeps to speed up later searches, and those of all in an interpreter.
pub(crate) const SEARCH_CACHE_BYTES_MAX: usize = 2 << 20;
pub(crate) const SEARCH_CACHES_BYTES_MAX: usize = 8 << 20;
/// Characters of a line in the log, and of the reason of a failure.
pub(crate) const LINE_CHARS_MAX: usize = 1_000;
/// Lines of one script in the log, in a second.
pub(crate) const LINES_PER_SECOND_MAX: u64 = 20;
