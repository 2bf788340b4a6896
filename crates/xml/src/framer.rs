//! Splits an endless stream into frames: its header, its first-level elements, and its end.

mod declaration;
mod pool;
mod skipper;

use crate::char_class::{self, BLANK};
use crate::outline::RawElement;
use crate::scanner::{ScanProgress, ScanTarget};
use crate::{XmlError, XmlLimitKind, XmlLimits};
use declaration::XmlDeclarationScan;
use pool::ScratchBuffer;
use skipper::ElementSkipper;

/// Bytes that are appended to an incomplete frame before it is scanned again. Bytes after the frame's end are copied
/// needlessly.
const STEP_BYTES: usize = 4096;

/// Frames an endless stream: a header, first-level elements, the end. Any split of the input gives the same frames.
///
/// Between frames it holds only the declarations of the stream header. It takes a scratch buffer from a thread-local
/// pool when a frame begins, and returns it when [`next`](Self::next) finds no further frame.
///
/// ```
/// use stentor_xml::{Framer, XmlFrame, XmlLimits};
/// let mut framer = Framer::new(XmlLimits::CLIENT);
/// let mut read: &[u8] = b"<stream xmlns='jabber:client' to='example.net'><presence/><mess";
/// let mut seen = Vec::new();
/// while let Some(frame) = framer.next(&mut read)? {
///     match frame {
///         XmlFrame::Header(raw) => seen.push(raw.attribute("to").unwrap_or_default().into_owned()),
///         XmlFrame::Element(raw) => seen.push(raw.name().to_owned()),
///         XmlFrame::End => break,
///     }
/// }
/// assert_eq!(seen, ["example.net", "presence"]);
/// assert!(framer.is_partial());
/// # Ok::<(), stentor_xml::XmlError>(())
/// ```
#[derive(Debug)]
pub struct Framer {
    limits: XmlLimits,
    /// The position in the stream of the first byte that belongs to no complete frame.
    offset: u64,
    /// The header's name, then the prefix and namespace of each of its declarations. Each ends with a NUL, which XML
    /// does not allow.
    header: Box<str>,
    stage: FramerStage,
    /// True if a frame is incomplete.
    is_partial: bool,
    /// True if the last frame's bytes are in the scratch buffer.
    is_last_frame_buffered: bool,
    /// True after [`share`](Self::share).
    is_shared: bool,
    scratch: Option<Box<ScratchBuffer>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FramerStage {
    /// Like `Start`, but allows leading white space from the previous stream (`</auth>` and a line feed).
    Restarted,
    /// At the stream's first byte, where an XML declaration is allowed.
    Start,
    Header,
    Body,
    /// The header was an empty element, which also ended the stream.
    EmptyStream,
    Ended,
}

/// A complete frame, if there is one, and its bytes, unless they are in the scratch buffer.
type FrameMatch<'i, T> = Option<(T, Option<&'i [u8]>)>;

/// A part of a stream.
#[derive(Debug)]
pub enum XmlFrame<'a> {
    /// The root's start tag (`<stream:stream ...>`), as an element without children.
    Header(RawElement<'a>),
    /// A complete first-level element, validated.
    Element(RawElement<'a>),
    /// The root's end tag.
    End,
}

impl Framer {
    /// A framer for a stream that begins with a header.
    #[must_use]
    pub fn new(limits: XmlLimits) -> Self {
        Self {
            limits,
            offset: 0,
            header: Box::default(),
            stage: FramerStage::Start,
            is_partial: false,
            is_last_frame_buffered: false,
            is_shared: false,
            scratch: None,
        }
    }

    /// A framer for elements without a stream around them (RFC 7395 3.3, stored stanzas), with this default
    /// namespace.
    #[must_use]
    pub fn fragments(limits: XmlLimits, default_namespace: &str) -> Self {
        let mut framer = Self::new(limits);
        framer.header = ["\0\0", default_namespace, "\0"].concat().into_boxed_str();
        framer.stage = FramerStage::Body;
        framer
    }

    /// Replaces the limits, from the next frame on.
    pub fn set_limits(&mut self, limits: XmlLimits) {
        self.limits = limits;
    }

    /// Treats the stream as one that many senders share, so that one of them cannot end it. An element that exceeds
    /// a limit other than the size [is emptied](RawElement::is_emptied). The size is the only limit that a peer knows
    /// (XEP-0478).
    pub fn share(&mut self) {
        self.is_shared = true;
    }

    /// Discards the stream state and any incomplete frame. A header must follow (after TLS, after SASL).
    pub fn restart(&mut self) {
        *self = Self::new(self.limits);
        self.stage = FramerStage::Restarted;
    }

    /// True if a frame is incomplete. A time limit for slow senders depends on this.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// The next frame. Advances `input` past it. `None` if all input was read and more is needed. White space between
    /// stanzas is skipped, because it is a keep-alive.
    ///
    /// # Errors
    /// The bytes are invalid. The framer can then only be used again after [`restart`](Self::restart).
    pub fn next<'a, 'i: 'a>(&'a mut self, input: &mut &'i [u8]) -> Result<Option<XmlFrame<'a>>, XmlError> {
        if std::mem::take(&mut self.is_last_frame_buffered)
            && let Some(scratch) = &mut self.scratch
        {
            scratch.buffer.clear();
        }
        let Some((target, mut bytes)) = self.read(input)? else {
            if !self.is_partial {
                self.release();
            }
            return Ok(None);
        };
        let start = self.offset;
        let Some(scratch) = self.scratch.as_deref_mut() else { return Ok(Some(XmlFrame::End)) };
        self.offset += bytes.unwrap_or(&scratch.buffer).len() as u64;
        if let Some(skipper) = scratch.skipper.take() {
            self.is_last_frame_buffered = true;
            let forms = skipper.empty_forms(bytes.take().unwrap_or(&scratch.buffer));
            scratch.replace_element(forms, start)?;
        }
        // The scanner has checked this already, but the compiler needs a proof. The check is fast.
        let bytes = bytes.unwrap_or(&scratch.buffer);
        let Ok(bytes) = simdutf8::basic::from_utf8(bytes) else { return Err(XmlError::NotWellFormed(start)) };
        let element = RawElement { bytes, outline: &scratch.scanner.outline };
        Ok(Some(match target {
            ScanTarget::Element => XmlFrame::Element(element),
            ScanTarget::End => XmlFrame::End,
            ScanTarget::Header => {
                self.header = header(&element);
                XmlFrame::Header(element)
            }
        }))
    }

    fn release(&mut self) {
        if let Some(scratch) = self.scratch.take() {
            pool::release(scratch);
        }
    }

    /// Reads to the end of a frame.
    fn read<'i>(&mut self, input: &mut &'i [u8]) -> Result<FrameMatch<'i, ScanTarget>, XmlError> {
        loop {
            if !self.is_partial {
                if self.stage == FramerStage::EmptyStream {
                    self.stage = FramerStage::Ended;
                    return Ok(Some((ScanTarget::End, Some(&[]))));
                }
                if !self.begin(input)? {
                    return Ok(None);
                }
            }
            let Some((target, bytes)) = self.continue_frame(input)? else { return Ok(None) };
            if let Some(target) = target {
                return Ok(Some((target, bytes)));
            }
            // An XML declaration does not count as a frame.
        }
    }

    /// Skips white space before a frame. Returns whether a frame begins.
    fn begin(&mut self, input: &mut &[u8]) -> Result<bool, XmlError> {
        if self.stage == FramerStage::Restarted {
            *input = input.get(char_class::run(input, BLANK)..).unwrap_or_default();
            if input.is_empty() {
                return Ok(false);
            }
            self.stage = FramerStage::Start;
        }
        // XML 1.0 2.8: white space is not allowed before an XML declaration.
        if self.stage != FramerStage::Start
            || input.first().is_some_and(|&byte| char_class::has_class(byte, BLANK))
        {
            let blanks = char_class::run(input, BLANK);
            *input = input.get(blanks..).unwrap_or_default();
            self.offset += blanks as u64;
            if blanks > 0 && self.stage == FramerStage::Start {
                self.stage = FramerStage::Header;
            }
        }
        match input.first() {
            None => return Ok(false),
            Some(b'<') if self.stage != FramerStage::Ended => {}
            Some(_) => return Err(XmlError::NotWellFormed(self.offset)),
        }
        let target = if self.stage == FramerStage::Body { ScanTarget::Element } else { ScanTarget::Header };
        let header = &self.header;
        let scratch = self.scratch.get_or_insert_with(pool::acquire);
        if !scratch.has_inherited {
            let mut parts = header.split_terminator('\0');
            let parent = parts.next().unwrap_or_default();
            let declarations = std::iter::from_fn(|| Some((parts.next()?, parts.next()?)));
            scratch.scanner.inherit(parent, declarations);
            // The scan of a header overwrites the declarations in the outline.
            scratch.has_inherited = target == ScanTarget::Element;
        }
        scratch.scanner.begin(target, self.limits, self.offset);
        self.is_partial = true;
        Ok(true)
    }

    /// Continues to read an incomplete frame. If the inner value is `None`, it was an XML declaration.
    #[expect(clippy::type_complexity, reason = "two lines above its only use")]
    fn continue_frame<'a>(
        &mut self,
        input: &mut &'a [u8],
    ) -> Result<Option<(Option<ScanTarget>, Option<&'a [u8]>)>, XmlError> {
        let Some(mut scratch) = self.scratch.take() else { return Ok(None) };
        let bytes_max = scratch.scanner.limits.stanza_bytes_max as usize;
        let found = if scratch.buffer.is_empty() {
            let window = input.get(..bytes_max).unwrap_or(input);
            match self.scan(&mut scratch, window)? {
                Some(target) => {
                    let (bytes, rest) = input.split_at(scratch.scanner.position.min(input.len()));
                    *input = rest;
                    Some((target, Some(bytes)))
                }
                None if window.len() >= bytes_max => {
                    return Err(XmlError::Limit(XmlLimitKind::StanzaBytes));
                }
                None => {
                    scratch.buffer.extend_from_slice(window);
                    *input = &[];
                    None
                }
            }
        } else {
            self.read_buffered(&mut scratch, input)?.map(|target| (target, None))
        };
        if let Some((target, bytes)) = found {
            self.is_partial = false;
            if target.is_none() {
                self.offset += bytes.map_or(scratch.buffer.len(), <[u8]>::len) as u64;
                scratch.buffer.clear();
            }
            self.is_last_frame_buffered = target.is_some() && bytes.is_none();
        }
        self.scratch = Some(scratch);
        Ok(found)
    }

    /// Adds input to a stored frame until it is complete.
    fn read_buffered(
        &mut self,
        scratch: &mut ScratchBuffer,
        input: &mut &[u8],
    ) -> Result<Option<Option<ScanTarget>>, XmlError> {
        let bytes_max = scratch.scanner.limits.stanza_bytes_max as usize;
        while !input.is_empty() {
            let available = bytes_max.saturating_sub(scratch.buffer.len());
            let step = input.get(..available.min(STEP_BYTES)).unwrap_or(input);
            let previous_len = scratch.buffer.len();
            scratch.buffer.extend_from_slice(step);
            let buffer = std::mem::take(&mut scratch.buffer);
            let found = self.scan(scratch, &buffer);
            scratch.buffer = buffer;
            if let Some(target) = found? {
                let end = scratch.scanner.position;
                scratch.buffer.truncate(end);
                *input = input.get(end.saturating_sub(previous_len)..).unwrap_or_default();
                return Ok(Some(target));
            }
            if scratch.buffer.len() >= bytes_max {
                return Err(XmlError::Limit(XmlLimitKind::StanzaBytes));
            }
            *input = input.get(step.len()..).unwrap_or_default();
        }
        Ok(None)
    }

    /// Scans a frame's bytes from the beginning. If the inner value is `None`, it was an XML declaration.
    fn scan(
        &mut self,
        scratch: &mut ScratchBuffer,
        bytes: &[u8],
    ) -> Result<Option<Option<ScanTarget>>, XmlError> {
        if self.stage == FramerStage::Start {
            match declaration::read(bytes, self.offset)? {
                XmlDeclarationScan::Partial => return Ok(None),
                XmlDeclarationScan::Absent => self.stage = FramerStage::Header,
                XmlDeclarationScan::Complete(length) => {
                    scratch.scanner.position = length;
                    self.stage = FramerStage::Header;
                    return Ok(Some(None));
                }
            }
        }
        if self.scan_or_skip(scratch, bytes)? == ScanProgress::More {
            return Ok(None);
        }
        match scratch.scanner.target {
            ScanTarget::Element => {}
            ScanTarget::End => self.stage = FramerStage::Ended,
            ScanTarget::Header if scratch.scanner.is_empty_tag => self.stage = FramerStage::EmptyStream,
            ScanTarget::Header => self.stage = FramerStage::Body,
        }
        Ok(Some(Some(scratch.scanner.target)))
    }

    fn scan_or_skip(&self, scratch: &mut ScratchBuffer, bytes: &[u8]) -> Result<ScanProgress, XmlError> {
        let skipper = match &mut scratch.skipper {
            Some(skipper) => skipper,
            none => match scratch.scanner.scan(bytes) {
                Err(XmlError::Limit(_)) if self.is_shared && self.stage == FramerStage::Body => {
                    none.insert(ElementSkipper::default())
                }
                result => return result,
            },
        };
        let progress = skipper.scan(bytes, self.offset)?;
        scratch.scanner.position = skipper.position;
        Ok(progress)
    }
}

impl Drop for Framer {
    fn drop(&mut self) {
        self.release();
    }
}

/// The data of a stream header that a framer keeps.
fn header(element: &RawElement<'_>) -> Box<str> {
    let mut header = String::new();
    if !element.prefix().is_empty() {
        header.push_str(element.prefix());
        header.push(':');
    }
    header.push_str(element.name());
    header.push('\0');
    for (prefix, namespace) in element.own_declarations() {
        header.extend([prefix, "\0", namespace, "\0"]);
    }
    header.into_boxed_str()
}

#[cfg(test)]
mod tests;
