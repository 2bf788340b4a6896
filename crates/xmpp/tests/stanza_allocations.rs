//! Number of allocations for a stanza that passes through the server.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use stentor_xml::{Framer, XmlFrame, XmlLimits};
use stentor_xmpp::{Jid, Stanza, ns};

/// Counts the allocations of each thread.
struct StanzaAllocationCounter;

thread_local! {
    static COUNT: Cell<usize> = const { Cell::new(0) };
}

fn count() {
    // A thread that is ending is no longer counted.
    let _ = COUNT.try_with(|count| count.set(count.get() + 1));
}

#[expect(unsafe_code, reason = "an allocator can be counted in no other way; each call goes on as it came")]
// SAFETY: every call goes to the system's allocator.
unsafe impl GlobalAlloc for StanzaAllocationCounter {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count();
        // SAFETY: the caller's guarantees hold for the system's allocator too.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: the caller's guarantees hold for the system's allocator too.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count();
        // SAFETY: the caller's guarantees hold for the system's allocator too.
        unsafe { System.realloc(pointer, layout, size) }
    }
}

#[global_allocator]
static ALLOCATOR: StanzaAllocationCounter = StanzaAllocationCounter;

const HEADER: &str = "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>";

const CHAT: &str = "<message to='juliet@example.net' type='chat' id='d4b1c2e3' xml:lang='en'>\
                    <body>Wherefore art thou?</body><active xmlns='http://jabber.org/protocol/chatstates'/>\
                    <request xmlns='urn:xmpp:receipts'/><origin-id xmlns='urn:xmpp:sid:0' id='d4b1c2e3'/></message>";

/// Number of allocations for each of several stanzas, from the bytes read to the bytes to send. The input arrives in
/// pieces of this size.
fn allocations(piece_bytes: usize) -> Vec<usize> {
    let from = Jid::parse("romeo@example.net/orchard").expect("an address");
    let document = format!("{HEADER}{}", CHAT.repeat(8));
    let mut framer = Framer::new(XmlLimits::CLIENT);
    let mut counts = Vec::with_capacity(16);
    let mut before = COUNT.get();
    for mut piece in document.as_bytes().chunks(piece_bytes) {
        while let Some(frame) = framer.next(&mut piece).expect("valid") {
            if let XmlFrame::Element(raw) = frame {
                let mut stanza = Stanza::from_raw(&raw, ns::CLIENT).expect("a stanza");
                stanza.set_from(Some(from.clone()));
                assert!(!stanza.has_child("private", "urn:xmpp:carbons:2"));
                let bytes = stanza.to_bytes();
                counts.push(COUNT.get() - before);
                drop(bytes);
            }
            before = COUNT.get();
        }
    }
    counts
}

#[test]
fn a_chat_stanza_allocates_four_times() {
    // One allocation each for the text, the content, the recipient's address and the bytes to send.
    for piece_bytes in [usize::MAX, 100, 1] {
        // The first stanzas fill the pool.
        assert_eq!(allocations(piece_bytes).get(4..), Some([4; 4].as_slice()), "pieces of {piece_bytes}");
    }
}

#[test]
fn an_empty_child_allocates_once() {
    let mut stanza = Stanza::parse("<message><body>Wherefore art thou?</body></message>").expect("a stanza");
    let before = COUNT.get();
    stanza.push_empty("stanza-id", ns::STANZA_IDS, &[("by", "juliet@example.net"), ("id", "d4b1c2e3")]);
    assert_eq!(COUNT.get() - before, 1);
}
