//! The configuration as a tree of values with their locations. Values from the environment replace those of the TOML
//! file.

use std::ops::Range;

use toml::de::{DeTable, DeValue};

use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::duplicates;

/// The prefix of the environment variables for settings. The setting's name follows, with two underscores between its
/// parts: `STENTOR__LIMITS__STANZA_BYTES_MAX`, `STENTOR__HOST__0__DOMAIN`.
pub const ENVIRONMENT_PREFIX: &str = "STENTOR__";

/// A value and its location.
#[derive(Clone, Debug)]
pub(super) struct ConfigNode {
    pub(super) location: SourceLocation,
    pub(super) value: ConfigValue,
    /// The text of a value from the environment. A setting that expects text gets `123` from there without quotes.
    text: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) enum ConfigValue {
    Flag(bool),
    Integer(i64),
    Text(String),
    List(Vec<ConfigNode>),
    Table(ConfigTable),
    /// A type that no setting has, by its name: "a date", "a fraction".
    Other(&'static str),
}

/// A table in the order of its keys.
#[derive(Clone, Debug, Default)]
pub(super) struct ConfigTable {
    pub(super) entries: Vec<ConfigTableEntry>,
}

#[derive(Clone, Debug)]
pub(super) struct ConfigTableEntry {
    pub(super) key: String,
    pub(super) key_location: SourceLocation,
    pub(super) node: ConfigNode,
}

impl ConfigNode {
    fn new(location: SourceLocation, value: ConfigValue) -> Self {
        Self { location, value, text: None }
    }

    /// Its text, if it is a text.
    pub(super) fn text(&self) -> Option<&str> {
        match (&self.value, &self.text) {
            (ConfigValue::Text(text), _) | (_, Some(text)) => Some(text),
            _ => None,
        }
    }

    /// The value of a key, if this is a table.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        match &self.value {
            ConfigValue::Table(table) => table.get(key),
            _ => None,
        }
    }

    /// The entry with this index, if this is a list.
    pub(super) fn item(&self, index: usize) -> Option<&Self> {
        match &self.value {
            ConfigValue::List(items) => items.get(index),
            _ => None,
        }
    }

    /// The kind of this value, for people.
    pub(super) fn kind(&self) -> &'static str {
        match &self.value {
            ConfigValue::Flag(_) => "true or false",
            ConfigValue::Integer(_) => "a number",
            ConfigValue::Text(_) => "text",
            ConfigValue::List(_) => "a list",
            ConfigValue::Table(_) => "a table",
            ConfigValue::Other(name) => name,
        }
    }
}

impl ConfigTable {
    fn position(&self, key: &str) -> Option<usize> {
        self.entries.iter().position(|entry| entry.key == key)
    }

    pub(super) fn get(&self, key: &str) -> Option<&ConfigNode> {
        self.entries.iter().find(|entry| entry.key == key).map(|entry| &entry.node)
    }

    /// The node at the end of a path of keys.
    pub(super) fn node(&self, path: &[&str]) -> Option<&ConfigNode> {
        match path {
            [] => None,
            [key, rest @ ..] => rest.iter().try_fold(self.get(key)?, |node, key| node.get(key)),
        }
    }
}

/// Parses `text`. Returns all that could be read, and the first syntax error. Further ones mostly follow from that one.
pub(super) fn parse(text: &str) -> (ConfigTable, Option<ConfigDiagnostic>) {
    let line_index = LineIndex::new(text);
    let location = |span: Range<usize>| line_index.location(&span);
    let (document, errors) = DeTable::parse_recoverable(text);
    let error = errors
        .first()
        .map(|error| syntax_error(text, error, error.span().map_or(SourceLocation::Whole, location)));
    (table(document.get_ref(), &location), error)
}

/// The parser's error for a key or a table that occurs twice.
const DUPLICATE: &str = "duplicate key";

fn syntax_error(text: &str, error: &toml::de::Error, location: SourceLocation) -> ConfigDiagnostic {
    let mut message = format!("invalid TOML: {}", error.message().trim().replace('\n', ", "));
    if message.contains(DUPLICATE)
        && let SourceLocation::File { line, .. } = location
        && let Some(explanation) = duplicates::explain(text, line)
    {
        message = format!("{message}: {explanation}");
    }
    ConfigDiagnostic {
        severity: DiagnosticSeverity::Error,
        location,
        setting: String::new(),
        message,
        allowed: String::new(),
    }
}

// The recursion is as deep as the nesting, which toml limits to 80.
fn table(source: &DeTable<'_>, location: &dyn Fn(Range<usize>) -> SourceLocation) -> ConfigTable {
    let entries = source.iter().map(|(key, value)| ConfigTableEntry {
        key: key.get_ref().to_string(),
        key_location: location(key.span()),
        node: node(value.get_ref(), value.span(), location),
    });
    ConfigTable { entries: entries.collect() }
}

fn node(
    source: &DeValue<'_>,
    span: Range<usize>,
    location: &dyn Fn(Range<usize>) -> SourceLocation,
) -> ConfigNode {
    let value = match source {
        DeValue::String(text) => ConfigValue::Text(text.to_string()),
        DeValue::Boolean(flag) => ConfigValue::Flag(*flag),
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .map_or(ConfigValue::Other("a number that is too big"), ConfigValue::Integer),
        DeValue::Float(_) => ConfigValue::Other("a number with a fraction"),
        DeValue::Datetime(_) => ConfigValue::Other("a date or time"),
        DeValue::Array(items) => {
            ConfigValue::List(items.iter().map(|item| node(item.get_ref(), item.span(), location)).collect())
        }
        DeValue::Table(entries) => ConfigValue::Table(table(entries, location)),
    };
    ConfigNode::new(location(span), value)
}

/// Replaces values in `root` by the variables of `environment` whose names begin with [`ENVIRONMENT_PREFIX`].
pub(super) fn apply_environment(
    root: &mut ConfigTable,
    environment: &[(String, String)],
    diagnostics: &mut Vec<ConfigDiagnostic>,
) {
    let mut variables: Vec<_> = environment
        .iter()
        .filter_map(|(name, text)| Some((name.strip_prefix(ENVIRONMENT_PREFIX)?, name, text)))
        .collect();
    // Sorted by name, so that entry 0 of a list comes before entry 1.
    variables.sort();
    for (rest, name, text) in variables {
        let location = SourceLocation::Environment(name.clone());
        let path: Vec<String> = rest.split("__").map(str::to_ascii_lowercase).collect();
        if let Err(message) = insert(root, &path, &location, variable(text, &location)) {
            diagnostics.push(ConfigDiagnostic {
                severity: DiagnosticSeverity::Error,
                location,
                setting: path.join("."),
                message,
                allowed: format!("{ENVIRONMENT_PREFIX}SECTION__SETTING, with the same names as in the file"),
            });
        }
    }
}

/// A variable's text is a TOML value if it can be parsed as one, and otherwise text.
fn variable(text: &str, location: &SourceLocation) -> ConfigNode {
    let parsed = DeValue::parse(text).ok();
    let mut node = match &parsed {
        Some(value) => node(value.get_ref(), 0..0, &|_| location.clone()),
        None => ConfigNode::new(location.clone(), ConfigValue::Text(text.to_owned())),
    };
    if !matches!(node.value, ConfigValue::Text(_) | ConfigValue::List(_) | ConfigValue::Table(_)) {
        node.text = Some(text.to_owned());
    }
    node
}

fn insert(
    table: &mut ConfigTable,
    path: &[String],
    location: &SourceLocation,
    value: ConfigNode,
) -> Result<(), String> {
    let Some((key, rest)) = path.split_first() else {
        return Err("does not name a setting".to_owned());
    };
    if key.is_empty() {
        return Err("has an empty part in its name".to_owned());
    }
    let index = table.position(key).unwrap_or_else(|| {
        let value = if rest.first().is_some_and(|part| part.parse::<usize>().is_ok()) {
            ConfigValue::List(Vec::new())
        } else {
            ConfigValue::Table(ConfigTable::default())
        };
        let node = ConfigNode::new(location.clone(), value);
        table.entries.push(ConfigTableEntry { key: key.clone(), key_location: location.clone(), node });
        table.entries.len() - 1
    });
    let entry = table.entries.get_mut(index).expect("found or pushed just above");
    if rest.is_empty() {
        entry.node = value;
        entry.key_location = location.clone();
        return Ok(());
    }
    insert_below(&mut entry.node, rest, location, value)
}

fn insert_below(
    node: &mut ConfigNode,
    path: &[String],
    location: &SourceLocation,
    value: ConfigNode,
) -> Result<(), String> {
    match &mut node.value {
        ConfigValue::Table(table) => insert(table, path, location, value),
        ConfigValue::List(items) => {
            let (part, rest) = path.split_first().expect("insert() hands on what is not empty");
            let length = items.len();
            let index = part.parse::<usize>().ok().filter(|index| *index <= length);
            let Some(index) = index else {
                return Err(format!(
                    "refers to entry {part}, but the index must be 0 to {length} ({length} adds \
                     an entry)"
                ));
            };
            if index == length {
                items.push(ConfigNode::new(location.clone(), ConfigValue::Table(ConfigTable::default())));
            }
            let item = items.get_mut(index).expect("index <= length, and one more was pushed for equal");
            if rest.is_empty() {
                *item = value;
                return Ok(());
            }
            insert_below(item, rest, location, value)
        }
        _ => Err(format!("refers to a key inside {}", node.kind())),
    }
}

/// Finds the line and the column of a byte offset, without reading the text again.
struct LineIndex {
    /// The length of the text in bytes.
    length: usize,
    /// The offset at which each line begins.
    starts: Vec<usize>,
    /// The offsets of the bytes that begin no character.
    continuations: Vec<usize>,
}

impl LineIndex {
    fn new(text: &str) -> Self {
        let mut starts = Vec::new();
        let mut continuations = Vec::new();
        let mut start = 0;
        for line in text.split('\n') {
            let end = start + line.len();
            starts.push(start);
            if !line.is_ascii() {
                continuations.extend((start..end).filter(|offset| !text.is_char_boundary(*offset)));
            }
            start = end + 1;
        }
        Self { length: text.len(), starts, continuations }
    }

    fn location(&self, span: &Range<usize>) -> SourceLocation {
        let line = self.starts.partition_point(|start| *start <= span.start);
        SourceLocation::File { line, column: self.column(line, span.start) }
    }

    /// The column of an offset on this line. Lines and columns count from 1, and columns count characters.
    fn column(&self, line: usize, offset: usize) -> usize {
        let start = self.starts.get(line.saturating_sub(1)).copied().unwrap_or(self.length);
        let characters_before =
            |offset: usize| offset - self.continuations.partition_point(|other| *other < offset);
        characters_before(offset).saturating_sub(characters_before(start)) + 1
    }
}

#[cfg(test)]
mod tests {
    use crate::{Config, ConfigError};

    /// Asserts the beginning of each diagnostic's line, without the file's name.
    fn check(text: &str, expected: &[&str]) {
        let parsed = Config::parse(std::path::Path::new("s"), text, &[]);
        let Err(ConfigError::Invalid(diagnostics)) = parsed else { panic!("{text}: no mistake") };
        let lines = diagnostics.lines();
        assert_eq!(lines.len(), expected.len(), "{text}: {lines:#?}");
        for (line, expected) in lines.iter().zip(expected) {
            assert!(line.starts_with(&format!("s:{expected}")), "{text}: {lines:#?}");
        }
    }

    #[test]
    fn invalid_toml_gets_one_error() {
        check("[listen\nc2s = \n", &["1:8: invalid TOML: unclosed table"]);
        check("[listen]\nc2s = ['127.0.0.1:5222]\n[limits]\nidle_seconds = 1\n", &[""]);
        let lua = "-- A comment of Lua\nmodules_enabled = {\n    \"roster\"; -- A module\n}\n".repeat(50);
        check(&lua, &["1:"]);
    }

    /// If each word's column were counted from the start of the line, this would take many minutes.
    #[test]
    fn column_is_found_at_the_end_of_a_very_long_line() {
        const WORDS: usize = 200_000;
        let word = format!("'{}', ", "é".repeat(20));
        let (table, _) = super::parse(&format!("# é\nlist = [{}1]\n", word.repeat(WORDS)));
        let column = "list = [".len() + WORDS * word.chars().count() + 1;
        let last = table.get("list").and_then(|list| list.item(WORDS)).unwrap();
        assert_eq!(last.location, super::SourceLocation::File { line: 2, column });
    }

    #[test]
    fn duplicate_names_its_first_line() {
        check(
            "[log]\n[web] # First.\naccount = true\n[tls]\n[web]\n",
            &["5:2: invalid TOML: duplicate key: the section [web] already begins on line 2."],
        );
        check(
            "[web]\nlisten = []\n[admin]\nlisten = []\n#listen = 1\nlisten = []\n",
            &["6:1: invalid TOML: duplicate key: listen is already set on line 4."],
        );
    }
}
