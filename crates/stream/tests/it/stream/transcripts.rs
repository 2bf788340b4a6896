//! Runs the files in `transcripts/`. The start of a line says what it is:
//!
//! - `=` a test and its name,
//! - `given:` the state in which it starts (see [`InitialState`]),
//! - `C:` input from the client, in one read,
//! - `do:` a response from the caller (see [`StreamHarness::respond`]),
//! - `S:` output of the stream, `A:` an action, `end` the end of the stream. Together they are everything since the
//!   last `C:` or `do:`, in order,
//! - white space: a continuation of the previous line, joined by a space unless it starts with a tag,
//! - `#` a comment.
//!
//! Each test runs several times, with the client's input split into different chunks.

use super::harness::{InitialState, StreamHarness, TranscriptEvent};

struct TranscriptCase {
    name: String,
    given: InitialState,
    steps: Vec<TranscriptStep>,
}

struct TranscriptStep {
    line: usize,
    stimulus: TranscriptInput,
    expected: Vec<TranscriptEvent>,
}

enum TranscriptInput {
    Client(String),
    Caller(String),
}

/// How the client's input is split into chunks.
#[derive(Clone, Copy, Debug)]
enum InputChunking {
    Whole,
    Every(usize),
    /// Chunks of random length, generated from this seed.
    Random(u64),
}

fn parse(file: &str, text: &str) -> Vec<TranscriptCase> {
    let mut tests: Vec<TranscriptCase> = Vec::new();
    let mut lines: Vec<(usize, String)> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        match line.strip_prefix([' ', '\t']) {
            Some(_) => {
                let before = &mut lines.last_mut().expect("a line before").1;
                let rest = line.trim_start();
                if !rest.starts_with('<') {
                    before.push(' ');
                }
                before.push_str(rest);
            }
            None if line.is_empty() || line.starts_with('#') => {}
            None => lines.push((number + 1, line.to_owned())),
        }
    }
    for (number, line) in lines {
        let (kind, rest) = line.split_once(' ').unwrap_or((&line, ""));
        if kind == "=" {
            tests.push(TranscriptCase {
                name: format!("{file}: {rest}"),
                given: InitialState::Clear,
                steps: Vec::new(),
            });
            continue;
        }
        let case = tests.last_mut().expect("a test begins with '='");
        let input = match kind {
            "given:" => {
                case.given = InitialState::from_name(rest);
                continue;
            }
            "C:" => Some(TranscriptInput::Client(unescape(rest))),
            "do:" => Some(TranscriptInput::Caller(rest.to_owned())),
            _ => None,
        };
        if let Some(input) = input {
            case.steps.push(TranscriptStep { line: number, stimulus: input, expected: Vec::new() });
            continue;
        }
        let event = match kind {
            "S:" => TranscriptEvent::Sent(rest.to_owned()),
            "A:" => TranscriptEvent::Action(rest.to_owned()),
            "end" => TranscriptEvent::Ended,
            _ => panic!("{file}:{number}: {line}"),
        };
        case.steps.last_mut().expect("a stimulus before").expected.push(event);
    }
    tests
}

/// Replaces `\n` by a line end, and `\0` by a NUL byte.
fn unescape(text: &str) -> String {
    text.replace("\\n", "\n").replace("\\0", "\0")
}

fn run(case: &TranscriptCase, input_chunking: InputChunking) {
    let mut stream_harness = StreamHarness::begin(case.given);
    let mut seed = if let InputChunking::Random(seed) = input_chunking { seed } else { 1 };
    for step in &case.steps {
        stream_harness.events.clear();
        match &step.stimulus {
            TranscriptInput::Caller(response) => stream_harness.respond(response),
            TranscriptInput::Client(text) => {
                let mut rest = text.as_bytes();
                while !rest.is_empty() {
                    seed =
                        seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                    let length = match input_chunking {
                        InputChunking::Whole => rest.len(),
                        InputChunking::Every(length) => length,
                        InputChunking::Random(_) => usize::try_from(seed >> 59).expect("five bits") + 1,
                    };
                    let (chunk, left) = rest.split_at(length.min(rest.len()));
                    stream_harness.feed(chunk);
                    rest = left;
                }
            }
        }
        assert_eq!(
            stream_harness.events, step.expected,
            "\n{} (line {}), cut {input_chunking:?}\nread: {:#?}",
            case.name, step.line, stream_harness.events
        );
    }
}

/// The files, with the number of tests in each.
const FILES: [(&str, &str, usize); 10] = [
    ("session", include_str!("transcripts/session.txt"), 1),
    ("headers", include_str!("transcripts/headers.txt"), 16),
    ("tls", include_str!("transcripts/tls.txt"), 8),
    ("sasl", include_str!("transcripts/sasl.txt"), 28),
    ("bind", include_str!("transcripts/bind.txt"), 11),
    ("bound", include_str!("transcripts/bound.txt"), 14),
    ("management", include_str!("transcripts/management.txt"), 15),
    ("closing", include_str!("transcripts/closing.txt"), 9),
    ("sasl2", include_str!("transcripts/sasl2.txt"), 8),
    ("websocket", include_str!("transcripts/websocket.txt"), 4),
];

/// All input from clients in the transcripts.
pub(crate) fn client_lines() -> Vec<Vec<u8>> {
    let tests = FILES.iter().flat_map(|(file, text, _)| parse(file, text));
    let steps = tests.flat_map(|test| test.steps);
    steps
        .filter_map(|step| match step.stimulus {
            TranscriptInput::Client(text) => Some(text.into_bytes()),
            TranscriptInput::Caller(_) => None,
        })
        .collect()
}

fn check(file: &str) {
    let (_, text, count) = FILES.iter().find(|(name, ..)| *name == file).expect("a file");
    let tests = parse(file, text);
    assert_eq!(tests.len(), *count, "tests in {file}");
    for test in &tests {
        let chunkings = [InputChunking::Whole, InputChunking::Every(1), InputChunking::Every(7)];
        for input_chunking in chunkings.into_iter().chain((0..8).map(InputChunking::Random)) {
            run(test, input_chunking);
        }
    }
}

#[test]
fn session() {
    check("session");
}

#[test]
fn headers() {
    check("headers");
}

#[test]
fn tls() {
    check("tls");
}

#[test]
fn sasl() {
    check("sasl");
}

#[test]
fn bind() {
    check("bind");
}

#[test]
fn bound() {
    check("bound");
}

#[test]
fn management() {
    check("management");
}

#[test]
fn closing() {
    check("closing");
}

#[test]
fn websocket() {
    check("websocket");
}

#[test]
fn sasl2() {
    check("sasl2");
}
