//! A file of XEP-0227 1.1 of any size, read an element at a time. Unlike a stream it may have comments, so quick-xml
//! finds the elements. The framer then checks each of them.

use crate::error::{MigrationError, Result};
use crate::limits::VALUE_BYTES_MAX;
use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read, Take};
use std::path::{Path, PathBuf};
use stentor_xml::{Element, ElementRef};

/// The declarations of namespaces around an element: each attribute with its value as it is written.
pub(super) type NamespaceScope = BTreeMap<String, String>;

pub(super) struct PieDocument {
    pub path: PathBuf,
    reader: Reader<Take<BufReader<File>>>,
}

/// An element of which only the start tag is read.
pub(super) struct OpenTag {
    /// The element without its content.
    pub start: Element,
    /// The declarations within it.
    pub scope: NamespaceScope,
    pub is_empty: bool,
    raw: String,
}

impl PieDocument {
    pub(super) fn open(path: &Path) -> Result<Self> {
        let file = BufReader::new(File::open(path).map_err(MigrationError::for_file(path))?);
        Ok(Self { path: path.to_owned(), reader: Reader::from_reader(file.take(0)) })
    }

    /// The error for a file that cannot be read.
    pub(super) fn unreadable(&self, reason: &str) -> MigrationError {
        MigrationError::unreadable(
            self.path.display(),
            format!(
                "{reason}, at byte {}. Correct the file, or export the data again",
                self.reader.buffer_position()
            ),
        )
    }

    fn next_event<'a>(&mut self, buffer: &'a mut Vec<u8>) -> Result<Event<'a>> {
        buffer.clear();
        let event = self.reader.read_event_into(buffer);
        match event {
            _ if self.reader.get_ref().limit() == 0 => {
                Err(self.unreadable(&format!("an element has more than {VALUE_BYTES_MAX} bytes")))
            }
            Ok(Event::Eof) | Err(quick_xml::Error::Syntax(_)) => {
                Err(self.unreadable("it is truncated: an element is not closed"))
            }
            Ok(Event::DocType(_)) => {
                Err(self.unreadable("it has a document type declaration, which XEP-0227 does not use"))
            }
            Ok(event) => Ok(event),
            Err(_) => Err(self.unreadable("it is not well-formed XML in UTF-8")),
        }
    }

    /// The next child of the open element, which has these declarations. `None` at that element's end.
    pub(super) fn next_child(&mut self, scope: &NamespaceScope) -> Result<Option<OpenTag>> {
        let mut buffer = Vec::new();
        self.reader.get_mut().set_limit(VALUE_BYTES_MAX as u64);
        loop {
            return match self.next_event(&mut buffer)? {
                Event::Start(start) => self.tag(&start, scope, false),
                Event::Empty(start) => self.tag(&start, scope, true),
                Event::End(_) => Ok(None),
                _ => continue,
            };
        }
    }

    /// The next element after a root element has ended. `None` at the end of the file. Tigase writes several roots into
    /// the file of a user's nodes.
    pub(super) fn next_root(&mut self) -> Result<Option<OpenTag>> {
        let mut buffer = Vec::new();
        self.reader.get_mut().set_limit(VALUE_BYTES_MAX as u64);
        loop {
            buffer.clear();
            return match self.reader.read_event_into(&mut buffer) {
                Ok(Event::Start(start)) => self.tag(&start, &NamespaceScope::new(), false),
                Ok(Event::Empty(start)) => self.tag(&start, &NamespaceScope::new(), true),
                Ok(Event::Eof) => Ok(None),
                Ok(_) => continue,
                Err(_) => Err(self.unreadable("it is not well-formed XML in UTF-8")),
            };
        }
    }

    fn tag(
        &self,
        start: &BytesStart<'_>,
        around: &NamespaceScope,
        is_empty: bool,
    ) -> Result<Option<OpenTag>> {
        let mut scope = around.clone();
        for declaration in
            start.attributes().flatten().filter(|attribute| attribute.key.as_namespace_binding().is_some())
        {
            scope.insert(declaration.key.into_inner().to_owned(), declaration.value.replace('\'', "&apos;"));
        }
        let raw = String::from(&**start);
        let start =
            parse(&format!("<{raw}/>"), &scope).ok_or_else(|| self.unreadable("a tag is not well-formed"))?;
        Ok(Some(OpenTag { start, scope, is_empty, raw }))
    }

    /// Reads the rest of an element. `None` if the framer refuses it.
    pub(super) fn read_element(&mut self, tag: OpenTag) -> Result<Option<Element>> {
        if tag.is_empty {
            return Ok(Some(tag.start));
        }
        let mut xml = format!("<{}>", tag.raw);
        let mut buffer = Vec::new();
        let mut depth = 1_usize;
        while depth > 0 {
            let event = self.next_event(&mut buffer)?;
            let (before, after) = match event {
                Event::Start(_) => ("<", ">"),
                Event::End(_) => ("</", ">"),
                Event::Empty(_) => ("<", "/>"),
                Event::Text(_) => ("", ""),
                Event::CData(_) => ("<![CDATA[", "]]>"),
                Event::GeneralRef(_) => ("&", ";"),
                _ => continue,
            };
            depth = depth + usize::from(matches!(event, Event::Start(_)))
                - usize::from(matches!(event, Event::End(_)));
            xml.extend([before, &event, after]);
        }
        Ok(parse(&xml, &tag.scope))
    }
}

fn parse(xml: &str, scope: &NamespaceScope) -> Option<Element> {
    let declarations: String = scope.iter().map(|(name, value)| format!(" {name}='{value}'")).collect();
    Element::parse(&format!("<w{declarations}>{xml}</w>"), "")
        .ok()?
        .children()
        .next()
        .map(ElementRef::to_element)
}
