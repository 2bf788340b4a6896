//! The parsers of common clients, as programs: expat and libxml2 through Python, and Java's parser as Smack
//! configures it. `scripts/install-test-tools` installs what they need.

use super::parser_events::ParserEvent;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The parsers that [`read`] supports.
pub(crate) const PARSERS: [&str; 3] = ["expat", "libxml2", "stax"];

/// The Python that the scripts have installed, or else any other.
fn python() -> PathBuf {
    let installed = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("oracles").join("bin/python");
    if installed.exists() { installed } else { PathBuf::from("python3") }
}

fn program(parser: &str) -> Command {
    let folder = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../xml/tests/differential"));
    let mut command = if parser == "stax" {
        let mut command = Command::new("java");
        command.arg(folder.join("Read.java"));
        command
    } else {
        let mut command = Command::new(python());
        command.arg(folder.join("read.py")).arg(parser);
        command
    };
    command.stderr(Stdio::piped());
    command
}

/// Reads these documents with a parser. The result for each has the format of [`line_of`], or is `refused`.
/// Panics if the parser is missing.
pub(crate) fn read(parser: &str, documents: &[String]) -> Vec<String> {
    let probe = program(parser).stdin(Stdio::null()).output();
    assert!(
        probe.as_ref().is_ok_and(|output| output.status.success()),
        "{parser} is missing; run ./scripts/install-test-tools: {probe:?}"
    );
    let mut process =
        program(parser).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("as before");
    let mut input = process.stdin.take().expect("it is piped");
    let lines = std::thread::scope(|scope| {
        scope.spawn(move || {
            for document in documents {
                let _ = write!(input, "{}\n{document}", document.len());
            }
        });
        let output = BufReader::new(process.stdout.take().expect("it is piped"));
        output.lines().map(|line| line.expect("UTF-8")).collect::<Vec<_>>()
    });
    assert!(process.wait().expect("it ends").success(), "{parser} ended early");
    assert_eq!(lines.len(), documents.len(), "{parser} ended early");
    lines
}

/// The events in the format of `read.py` and `Read.java`.
pub(crate) fn line_of(parser_events: &[ParserEvent]) -> String {
    let events = parser_events.iter().map(|event| match event {
        ParserEvent::Start(namespace, name, attributes) => {
            let attributes = attributes.iter().flat_map(|(namespace, name, value)| [namespace, name, value]);
            let fields = [namespace, name].into_iter().chain(attributes).map(String::as_str);
            std::iter::once("start").chain(fields).collect::<Vec<_>>().join("\u{1f}")
        }
        ParserEvent::Text(text) => format!("text\u{1f}{text}"),
        ParserEvent::End => "end".to_owned(),
    });
    events.collect::<Vec<_>>().join("\u{1e}").replace('\n', "\u{11}").replace('\r', "\u{12}")
}

/// True if a parser accepts this well-formed text. Namespaces in XML 1.0 requires URIs as names of namespaces.
/// libxml2 is the only parser here that refuses others.
pub(crate) fn parser_accepts(parser: &str, text: &str) -> bool {
    parser != "libxml2" || declares_uris(text)
}

/// True if all declared namespaces look like URIs.
fn declares_uris(text: &str) -> bool {
    let values = text.split("xmlns").skip(1).filter_map(|rest| {
        let quote = rest.find(['\'', '"'])?;
        rest.get(quote + 1..)?.split(rest.get(quote..=quote)?).next()
    });
    let is_uri_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:/?#@!$&()*+,;=".contains(&byte);
    let has_scheme =
        |value: &str| ["urn:", "http://", "jabber:"].iter().any(|scheme| value.starts_with(scheme));
    values.into_iter().all(|value| has_scheme(value) && value.bytes().all(is_uri_byte))
}
