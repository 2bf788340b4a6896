//! Elements as a client reads them. An element can also be a pattern for others.
//!
//! Names and prefixes are compared as they are written. This is not a full XML parser: it assumes that the server
//! sends well-formed XML. XML that a stream must not contain (RFC 6120 11.1) is an error.

use std::fmt;

/// Attributes whose absence has a meaning. If a pattern lacks one of these, it only matches elements that lack it as
/// well.
const SIGNIFICANT_ATTRIBUTES: [&str; 4] = ["type", "subscription", "ask", "approved"];

/// An element.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TestElement {
    /// The name, with its prefix.
    pub name: String,
    /// The attributes, in the order of the text.
    pub attributes: Vec<(String, String)>,
    /// The direct children.
    pub children: Vec<Self>,
    /// The element's own text, without that of its children.
    pub text: String,
}

impl TestElement {
    /// Reads the element at the start of `text`, after any white space. Returns it with the rest of the text. `None`
    /// if the element is not complete yet.
    ///
    /// # Errors
    /// The text cannot become an element, whatever follows.
    pub fn parse(text: &str) -> Result<Option<(Self, &str)>, String> {
        let Some((mut element, mut rest, is_empty)) = start(text.trim_start())? else { return Ok(None) };
        if is_empty {
            return Ok(Some((element, rest)));
        }
        loop {
            let Some((before, _)) = rest.split_once('<') else { return Ok(None) };
            element.text += &unescape(before);
            rest = rest.get(before.len()..).unwrap_or_default();
            if let Some(end) = rest.strip_prefix("</") {
                let Some((name, behind)) = end.split_once('>') else { return Ok(None) };
                return match name.trim_end() == element.name {
                    true => Ok(Some((element, behind))),
                    false => Err(format!("<{}> ends as {name}", element.name)),
                };
            }
            let Some((child, behind)) = Self::parse(rest)? else { return Ok(None) };
            element.children.push(child);
            rest = behind;
        }
    }

    /// The value of an attribute.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(key, _)| key == name).map(|(_, value)| &**value)
    }

    /// The first child with this name.
    pub fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.name == name)
    }

    /// Returns whether the element contains everything that `pattern` contains, on the same levels. Other content is
    /// ignored, except the attributes in `SIGNIFICANT_ATTRIBUTES`.
    pub fn matches(&self, pattern: &Self) -> bool {
        let mut wanted = pattern.attributes.iter().map(|(name, value)| (&**name, Some(&**value)));
        let mut significant = SIGNIFICANT_ATTRIBUTES.iter().map(|name| (*name, pattern.attribute(name)));
        self.name == pattern.name
            && wanted.all(|(name, value)| self.attribute(name) == value)
            && significant.all(|(name, value)| self.attribute(name) == value)
            && (pattern.text.is_empty() || self.text == pattern.text)
            && pattern.children.iter().all(|wanted| self.children.iter().any(|child| child.matches(wanted)))
    }
}

/// For error messages.
impl fmt::Display for TestElement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{}", self.name)?;
        self.attributes.iter().try_for_each(|(name, value)| write!(f, " {name}='{value}'"))?;
        write!(f, ">{}", self.text)?;
        self.children.iter().try_for_each(|child| write!(f, "{child}"))?;
        write!(f, "</{}>", self.name)
    }
}

/// Reads the start tag at the start of `text`. Returns it as an element, with the rest of the text, and whether the
/// tag is an empty element (`/>`).
pub(crate) fn start(text: &str) -> Result<Option<(TestElement, &str, bool)>, String> {
    let Some(tag) = text.strip_prefix('<') else {
        return if text.is_empty() { Ok(None) } else { Err(format!("text instead of an element: {text}")) };
    };
    if tag.starts_with(['!', '?', '/']) {
        return Err(format!("no start tag: {text}"));
    }
    let end = |c: char| c.is_ascii_whitespace() || c == '/' || c == '>';
    let Some(length) = tag.find(end) else { return Ok(None) };
    let (name, mut rest) = tag.split_at(length);
    let mut element = TestElement { name: name.to_owned(), ..TestElement::default() };
    loop {
        rest = rest.trim_start();
        if let Some(behind) = rest.strip_prefix('>') {
            return Ok(Some((element, behind, false)));
        }
        if rest.starts_with('/') {
            return Ok(rest.strip_prefix("/>").map(|behind| (element, behind, true)));
        }
        let Some((key, value)) = rest.split_once('=') else { return Ok(None) };
        let Some(quote) = value.chars().next() else { return Ok(None) };
        if quote != '\'' && quote != '"' {
            return Err(format!("an attribute without quotes: {rest}"));
        }
        let Some((value, behind)) = value.split_at(1).1.split_once(quote) else { return Ok(None) };
        element.attributes.push((key.to_owned(), unescape(value)));
        rest = behind;
    }
}

fn unescape(text: &str) -> String {
    let names = [("&lt;", "<"), ("&gt;", ">"), ("&apos;", "'"), ("&quot;", "\""), ("&amp;", "&")];
    names.iter().fold(text.to_owned(), |text, (name, character)| text.replace(name, character))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn element(text: &str) -> TestElement {
        TestElement::parse(text).expect(text).expect("all of it").0
    }

    #[test]
    fn element_is_parsed_only_when_complete() {
        let text = "<message to='a/b>c' id=\"it's\"><body>x &lt;&amp; y</body><z:e z='&apos;' /></message>";
        for end in 0..text.len() {
            assert_eq!(TestElement::parse(&text[..end]), Ok(None), "{end}");
        }
        let (read, rest) = TestElement::parse(&format!(" \n{text}<r/>"))
            .map(Option::unwrap)
            .map(|(read, rest)| (read, rest.to_owned()))
            .unwrap();
        assert_eq!(rest, "<r/>");
        assert_eq!((read.attribute("to"), read.attribute("id")), (Some("a/b>c"), Some("it's")));
        assert_eq!(read.child("body").map(|body| &*body.text), Some("x <& y"));
        assert_eq!(read.child("z:e").and_then(|child| child.attribute("z")), Some("'"));
        for broken in ["x", "</a>", "<a></b>", "<a b=c>", "<?xml?>", "<a><!-- -->"] {
            TestElement::parse(broken).expect_err(broken);
        }
    }

    #[test]
    fn pattern_matches_an_element_that_contains_it() {
        let check = |pattern, expected| {
            let given = "<iq type='set' id='1'><query><item jid='a' ask='subscribe'><group>x</group></item></query></iq>";
            assert_eq!(element(given).matches(&element(pattern)), expected, "{pattern}");
        };
        check("<iq type='set'/>", true);
        check("<iq/>", false);
        check("<iq type='get'/>", false);
        check("<presence type='set'/>", false);
        check("<iq type='set'><query><item jid='a' ask='subscribe'/></query></iq>", true);
        check("<iq type='set'><query><item jid='a'/></query></iq>", false);
        check(
            "<iq type='set'><query><item jid='a' ask='subscribe'><group>y</group></item></query></iq>",
            false,
        );
        check("<iq type='set'><item/></iq>", false);
    }
}
