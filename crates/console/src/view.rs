//! The parts from which pages are made. Their templates escape all text.

use std::fmt;

use askama::Template;
use askama::filters::HtmlSafe;
use stentor_admin::ControlError;

use crate::humanize::{label, sentence};
use crate::selection::SelectionBar;

/// The content of a page, without the layout around it.
#[derive(Default)]
pub(crate) struct ConsolePage {
    /// The path of the menu's entry to which it belongs.
    pub section: &'static str,
    pub back: Option<PageLink>,
    pub title: String,
    /// A picture beside the title.
    pub avatar: Option<Avatar>,
    /// A badge beside the title.
    pub state: Option<TableCell>,
    pub intro: String,
    pub actions: Vec<PageLink>,
    pub blocks: Vec<HtmlBlock>,
}

impl ConsolePage {
    pub(crate) fn new(section: &'static str, title: impl Into<String>) -> Self {
        Self { section, title: title.into(), ..Self::default() }
    }

    /// Sets the buttons beside the title: those that the person may use.
    pub(crate) fn set_actions(&mut self, actions: impl IntoIterator<Item = Option<PageLink>>) {
        self.actions = actions.into_iter().flatten().collect();
    }

    pub(crate) fn add(&mut self, block: impl Template + 'static) {
        self.blocks.push(HtmlBlock(Box::new(block)));
    }
}

/// A part of a page. Only a template can be one, so its text is escaped already.
pub(crate) struct HtmlBlock(Box<dyn fmt::Display>);

impl fmt::Display for HtmlBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl HtmlSafe for HtmlBlock {}
impl HtmlSafe for TableCell {}
impl HtmlSafe for TableCard {}
impl HtmlSafe for Avatar {}
impl HtmlSafe for NoticeBox {}

/// A link, which may be shown as a button.
#[derive(Clone)]
pub(crate) struct PageLink {
    pub label: String,
    pub href: String,
    pub weight: ButtonStyle,
}

/// How much a button stands out.
#[derive(Clone, Copy)]
pub(crate) enum ButtonStyle {
    Normal,
    Main,
    Dangerous,
}

impl PageLink {
    pub(crate) fn new(label: impl Into<String>, href: impl Into<String>) -> Self {
        Self { label: label.into(), href: href.into(), weight: ButtonStyle::Normal }
    }

    pub(crate) fn main(self) -> Self {
        Self { weight: ButtonStyle::Main, ..self }
    }

    pub(crate) fn class(&self) -> &'static str {
        match self.weight {
            ButtonStyle::Normal => "second",
            ButtonStyle::Main => "main",
            ButtonStyle::Dangerous => "second danger",
        }
    }
}

/// A path with a query. Empty values are left out.
pub(crate) fn address(path: &str, query: &[(&str, &str)]) -> String {
    let pairs = query.iter().filter(|(_, value)| !value.is_empty());
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

/// The meaning of a colour.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StatusTone {
    Good,
    Warn,
    Bad,
    Plain,
}

impl StatusTone {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Warn => "warn",
            Self::Bad => "bad",
            Self::Plain => "plain",
        }
    }

    fn icon(self) -> &'static str {
        match self {
            Self::Good => "M4 10.5l4 4 8-9",
            Self::Warn | Self::Bad => "M10 3l8 14H2zM10 8.5v3.5M10 14.5v0",
            Self::Plain => "M10 2.5a7.5 7.5 0 1 0 0 15 7.5 7.5 0 0 0 0-15M10 9.5v4M10 6.5v0",
        }
    }
}

/// The picture of a person.
#[derive(Clone, Template)]
#[template(path = "avatar.html")]
pub(crate) struct Avatar {
    /// The URL of the picture, if the person has one.
    pub url: Option<String>,
    /// The text that is shown in place of a missing picture.
    pub initials: String,
}

/// A value in a table or a property card.
#[derive(Clone, Default, Template)]
#[template(path = "cell.html")]
pub(crate) struct TableCell {
    pub text: String,
    /// A second line.
    pub note: String,
    href: Option<String>,
    tone: Option<StatusTone>,
    is_code: bool,
    /// The time of RFC 3339 that it shows. The script shows it in the browser's zone.
    datetime: Option<String>,
    has_seconds: bool,
    /// The address of the account that it shows, for [`with_people`](crate::people::with_people).
    pub account: Option<String>,
    pub avatar: Option<Avatar>,
}

impl TableCell {
    /// Plain text. A dash stands for an empty one.
    pub(crate) fn text(text: impl Into<String>) -> Self {
        let text = text.into();
        Self { text: if text.is_empty() { "–".to_owned() } else { text }, ..Self::default() }
    }

    pub(crate) fn code(text: impl Into<String>) -> Self {
        Self { is_code: true, ..Self::text(text) }
    }

    /// A time of RFC 3339.
    pub(crate) fn time(text: &str) -> Self {
        Self { datetime: Some(text.to_owned()), ..Self::text(crate::humanize::time(text)) }
    }

    /// A time of RFC 3339, to the second.
    pub(crate) fn second(text: &str) -> Self {
        Self { text: crate::humanize::second(text), has_seconds: true, ..Self::time(text) }
    }

    pub(crate) fn link(text: impl Into<String>, href: String) -> Self {
        Self { href: Some(href), ..Self::text(text) }
    }

    pub(crate) fn badge(text: impl Into<String>, tone: StatusTone) -> Self {
        Self { tone: Some(tone), ..Self::text(text) }
    }

    /// Marks the cell as that of an address, which may be an account of this server.
    pub(crate) fn with_account(self, address: &str) -> Self {
        Self { account: Some(address.to_owned()), ..self }
    }

    pub(crate) fn with_note(self, note: impl Into<String>) -> Self {
        Self { note: note.into(), ..self }
    }
}

/// A table in a card.
#[derive(Default, Template)]
#[template(path = "table.html")]
pub(crate) struct TableCard {
    pub title: String,
    pub columns: Vec<String>,
    pub rows: Vec<TableRow>,
    /// The text to show if there are no rows.
    pub empty: String,
    /// A sentence below the rows.
    pub remark: String,
    /// Links to other pages of the list.
    pub pages: Vec<PageLink>,
    /// True if a search replaces it.
    pub is_result: bool,
    /// Set if the rows can be ticked. The first cell of each is then an account.
    pub selection: Option<SelectionBar>,
    /// A second table in the same card, which a search replaces together with this one.
    pub following: Option<Box<Self>>,
}

pub(crate) struct TableRow {
    /// The name by which a link leads to it.
    pub anchor: Option<String>,
    pub cells: Vec<TableCell>,
    pub actions: Vec<PageLink>,
}

impl TableCard {
    pub(crate) fn new(title: &str, columns: &[&str], empty: impl Into<String>) -> Self {
        let columns = columns.iter().map(|column| (*column).to_owned()).collect();
        Self { title: title.to_owned(), columns, empty: empty.into(), ..Self::default() }
    }

    /// Adds a row. Its actions are those that the person may use.
    pub(crate) fn add(&mut self, cells: Vec<TableCell>, actions: impl IntoIterator<Item = Option<PageLink>>) {
        self.rows.push(TableRow { anchor: None, cells, actions: actions.into_iter().flatten().collect() });
    }

    fn has_actions(&self) -> bool {
        self.rows.iter().any(|row| !row.actions.is_empty())
    }
}

/// Names with their values, in a card.
#[derive(Template)]
#[template(path = "facts.html")]
pub(crate) struct PropertyCard {
    pub title: String,
    pub facts: Vec<(String, TableCell)>,
}

/// The first people of a selection, in a card.
#[derive(Template)]
#[template(path = "people.html")]
pub(crate) struct PeopleCard {
    pub title: String,
    pub people: Vec<TableCell>,
    /// The number of those that are not named.
    pub others: u64,
}

impl PeopleCard {
    fn others_text(&self) -> String {
        crate::humanize::number(self.others)
    }
}

/// A message in a coloured box.
#[derive(Template)]
#[template(path = "notice.html")]
pub(crate) struct NoticeBox {
    pub tone: StatusTone,
    /// The first words, in bold.
    pub lead: String,
    pub text: String,
    pub link: Option<PageLink>,
}

impl NoticeBox {
    pub(crate) fn new(tone: StatusTone, text: impl Into<String>) -> Self {
        Self { tone, lead: String::new(), text: text.into(), link: None }
    }

    /// The box with the cause of an error, after the label of its field. Its hint is for the command line.
    pub(crate) fn error(error: &ControlError) -> Self {
        let lead = error.field.as_ref().map(|field| format!("{}:", label(field))).unwrap_or_default();
        Self { lead, ..Self::new(StatusTone::Bad, sentence(&error.message)) }
    }
}

/// Sentences, in a card.
#[derive(Template)]
#[template(path = "sentences.html")]
pub(crate) struct TextCard {
    pub lines: Vec<String>,
}

/// The fields that narrow a list down: each with its name, its label and its text.
#[derive(Template)]
#[template(path = "filters.html")]
pub(crate) struct FilterForm {
    pub fields: Vec<(&'static str, &'static str, String)>,
}

/// Further buttons, in a card.
#[derive(Template)]
#[template(path = "buttons.html")]
pub(crate) struct ButtonCard {
    pub title: &'static str,
    pub actions: Vec<PageLink>,
}

/// A search field.
#[derive(Template)]
#[template(path = "search.html")]
pub(crate) struct SearchForm {
    pub text: String,
    /// The domain to which the list is limited, or nothing.
    pub domain: String,
    /// The domains to choose from. An empty one stands for all.
    pub domains: Vec<String>,
    pub hint: &'static str,
}

/// A link or a token that the person copies, and hands to somebody.
#[derive(Template)]
#[template(path = "share.html")]
pub(crate) struct SecretCard {
    pub title: &'static str,
    pub hint: String,
    pub secret: String,
    /// Its QR code as `<svg>`, or nothing. It is not escaped.
    pub code: String,
}

/// Links with a line about each, in groups.
#[derive(Template)]
#[template(path = "groups.html")]
pub(crate) struct LinkGroups {
    pub groups: Vec<(String, Vec<(PageLink, String)>)>,
}
