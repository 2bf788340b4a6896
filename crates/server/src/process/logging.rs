//! The log: events of `tracing` on the standard error output, for people on a terminal, else as JSON.
//!
//! Fields of events contain text from peers. Both formats write each event as one line, and escape control
//! characters. So no address can forge a line, or control a terminal.

use std::fmt::Write as _;
use std::io::{self, IsTerminal};

use stentor_admin::cli::{ControlCharEscaper, escaped, journal_prefix};
use stentor_config::{LogConfig, LogFormat};
use tracing::{Metadata, Subscriber};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::debug_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::prelude::__tracing_subscriber_field_MakeExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, reload};

use super::warnings::RecentWarnings;

/// Changes the log of a running server.
#[derive(Clone, Debug)]
pub(crate) struct LogControl {
    filter: reload::Handle<EnvFilter, Registry>,
    pub(crate) recent_warnings: RecentWarnings,
}

/// An error while starting or changing the log.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    /// The filter cannot be understood.
    #[error("log filter: {0}. Correct filter under [log]")]
    Filter(#[from] tracing_subscriber::filter::ParseError),
    /// The process has a log already.
    #[error("log: {0}")]
    AlreadyStarted(#[from] tracing_subscriber::util::TryInitError),
    /// The log does not exist any more.
    #[error("log: {0}")]
    Closed(#[from] reload::Error),
}

impl LogControl {
    /// Changes what is logged.
    ///
    /// # Errors
    /// The filter cannot be applied. The current one stays in force.
    pub(crate) fn set_filter(&self, filter: &str) -> Result<(), LogError> {
        self.filter.reload(EnvFilter::builder().parse(filter)?)?;
        Ok(())
    }
}

/// Starts the log of this process.
///
/// # Errors
/// The filter is invalid, or the process already has a log.
pub(crate) fn start_logging(config: &LogConfig) -> Result<LogControl, LogError> {
    let (filter, handle) = reload::Layer::new(EnvFilter::builder().parse(&config.filter)?);
    let is_terminal = io::stderr().is_terminal();
    let is_pretty = match config.format {
        LogFormat::Auto => is_terminal,
        LogFormat::Pretty => true,
        LogFormat::Json => false,
    };
    let lines = if is_pretty { pretty(is_terminal, StandardError) } else { json(StandardError) };
    let recent_warnings = RecentWarnings::default();
    Registry::default().with(filter).with(lines).with(recent_warnings.clone()).try_init()?;
    Ok(LogControl { filter: handle, recent_warnings })
}

fn pretty<S, W>(has_colours: bool, writer: W) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let fields = debug_fn(|writer, field, value| match field.name() {
        "message" => write!(ControlCharEscaper(writer), "{value:?}"),
        name => write!(ControlCharEscaper(writer), "{name}={value:?}"),
    });
    let layer = tracing_subscriber::fmt::layer().with_ansi(has_colours).fmt_fields(fields.delimited(" "));
    Box::new(layer.with_writer(writer))
}

fn json<S, W>(writer: W) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let layer = tracing_subscriber::fmt::layer().json().flatten_event(true);
    Box::new(layer.with_writer(EscapingMakeWriter(writer)))
}

/// The standard error output, with the priority of each line if the journal reads it.
struct StandardError;

impl MakeWriter<'_> for StandardError {
    type Writer = PrefixedLine;

    fn make_writer(&self) -> PrefixedLine {
        PrefixedLine("")
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> PrefixedLine {
        PrefixedLine(journal_prefix(*metadata.level()))
    }
}

/// Writes one line to the standard error output, after this prefix.
struct PrefixedLine(&'static str);

impl io::Write for PrefixedLine {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(&[std::mem::take(&mut self.0).as_bytes(), bytes].concat())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Escapes the hidden characters that JSON allows in its strings. They do not occur anywhere else in it.
struct EscapingMakeWriter<W>(W);

impl<'a, W: MakeWriter<'a>> MakeWriter<'a> for EscapingMakeWriter<W> {
    type Writer = EscapingWriter<W::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        EscapingWriter(self.0.make_writer())
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> Self::Writer {
        EscapingWriter(self.0.make_writer_for(metadata))
    }
}

struct EscapingWriter<W>(W);

impl<W: io::Write> io::Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // The layer writes one complete line at once. Its end is the only valid control character in it.
        let text = String::from_utf8_lossy(bytes);
        let line = text.trim_suffix('\n');
        let mut line = escaped(line);
        line.push('\n');
        self.0.write_all(line.as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    #[derive(Clone, Default)]
    struct LogBuffer(Arc<Mutex<Vec<u8>>>);

    impl io::Write for LogBuffer {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("no panic holds it").write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    const HOSTILE: &str = "a@b/\u{1b}[2J\n\u{9b}31m\u{202e}x\t\u{7f}é";

    fn logged(is_pretty: bool) -> String {
        let log_buffer = LogBuffer::default();
        let writer = {
            let log_buffer = log_buffer.clone();
            move || log_buffer.clone()
        };
        let lines = if is_pretty { pretty(false, writer) } else { json(writer) };
        tracing::subscriber::with_default(Registry::default().with(lines), || {
            let span = tracing::info_span!("session", jid = HOSTILE);
            let _entered = span.enter();
            tracing::info!(display = %HOSTILE, text = HOSTILE, debug = ?HOSTILE, "{HOSTILE}");
        });
        let bytes = log_buffer.0.lock().expect("no panic holds it").clone();
        String::from_utf8(bytes).expect("UTF-8")
    }

    #[test]
    fn hidden_characters_of_fields_are_escaped() {
        for is_pretty in [true, false] {
            let text = logged(is_pretty);
            let line = text.strip_suffix('\n').expect("a line");
            assert!(!line.contains(stentor_admin::cli::is_hidden), "{line:?}");
            assert!(line.contains('é') && line.contains("session"), "{line:?}");
        }
        let line: serde_json::Value = serde_json::from_str(&logged(false)).expect("JSON");
        assert_eq!(line["text"], HOSTILE, "JSON keeps the value as it was");
        assert_eq!(line["span"]["jid"], HOSTILE);
    }

    #[test]
    fn escapes_are_readable() {
        let check = |text: &str, expected: &str| assert_eq!(escaped(text), expected);
        check("plain", "plain");
        check("\u{1b}[0m", "\\u001b[0m");
        check("a\r\nb", "a\\u000d\\u000ab");
        check("\u{202e}gpj", "\\u202egpj");
        check("", "");
    }
}
