//! The memory that hostile input can occupy, counted by the allocator.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use stentor_xml::{Framer, XmlFrame, XmlLimits};

/// Counts the bytes that each thread holds, and their maximum.
struct PeakMemoryAllocator;

thread_local! {
    static HELD: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

fn count(bytes: isize) {
    // A thread that is ending is no longer counted.
    let _ = HELD.try_with(|held| {
        held.set(held.get() + bytes);
        let _ = PEAK.try_with(|peak| peak.set(peak.get().max(held.get())));
    });
}

#[expect(unsafe_code, reason = "an allocator can be counted in no other way; each call goes on as it came")]
// SAFETY: every call goes to the system's allocator.
unsafe impl GlobalAlloc for PeakMemoryAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: the caller's guarantees hold for the system's allocator too.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: the caller's guarantees hold for the system's allocator too.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: PeakMemoryAllocator = PeakMemoryAllocator;

const HEADER: &str = "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>";

/// Sends `start` and then `unit` repeatedly, in pieces, until the framer refuses it or a million bytes are sent.
/// Returns the number of bytes sent, and the peak number of bytes held.
fn flood(start: &str, unit: &str, piece_bytes: usize) -> (usize, usize) {
    let document = format!("{HEADER}{start}{}", unit.repeat(1_000_000 / unit.len()));
    let before = HELD.get();
    PEAK.set(before);
    let mut framer = Framer::new(XmlLimits::CLIENT);
    let mut sent = 0;
    'stream: for mut piece in document.as_bytes().chunks(piece_bytes) {
        sent += piece.len();
        loop {
            match framer.next(&mut piece) {
                Ok(Some(_)) => {}
                Ok(None) => break,
                Err(_) => break 'stream,
            }
        }
    }
    (sent, usize::try_from(PEAK.get() - before).expect("more than before"))
}

/// Memory that a stream needs before it has received anything: the first vectors of the scan.
const FLOOR_BYTES: usize = 8 * 1024;

#[test]
fn s021_memory_is_at_most_eight_times_the_input() {
    let floods = [
        ("<a>", "<b/>"),
        ("<a>", "<b>"),
        ("<a><b>", "<c/>"),
        ("<a>", "x"),
        ("<a ", "b='' "),
        ("<a", " xmlns:b='c'"),
        ("<a>", "<b c='' d='' e='' f='' g='' h='' i=''/>"),
        ("<a>", "<b xmlns:c='&amp;'/>"),
        ("<a>", "<b><c xmlns='&#x41;'/></b>"),
        ("<a b='", "x"),
        ("<", "x"),
        ("", "<a/>"),
        ("", " "),
    ];
    for (start, unit) in floods {
        for piece_bytes in [1, 1000, 100_000] {
            let (sent, peak) = flood(start, unit, piece_bytes);
            assert!(peak <= 8 * sent + FLOOR_BYTES, "S021: {start}{unit}: {sent} bytes sent, {peak} held");
        }
    }
}

#[test]
fn s017_a_stanza_is_held_once() {
    let (sent, peak) = flood("<a>", "x", 1);
    assert!(sent <= XmlLimits::CLIENT.stanza_bytes_max as usize + HEADER.len(), "S017: {sent}");
    assert!(peak < 1024 * 1024, "S017: {peak}");
}

#[test]
fn s020_an_idle_stream_holds_its_declarations_only() {
    let read = |framer: &mut Framer, bytes: &str| {
        let mut input = bytes.as_bytes();
        while framer.next(&mut input).expect("well-formed").is_some() {}
    };
    // The first stream fills the thread's pool.
    read(&mut Framer::new(XmlLimits::CLIENT), HEADER);
    let before = HELD.get();
    let mut framers: Vec<Framer> = (0..100).map(|_| Framer::new(XmlLimits::CLIENT)).collect();
    for framer in &mut framers {
        read(framer, &format!("{HEADER}<message><body>x</body></message> "));
        read(framer, "<mess");
        read(framer, "age/>\n");
        assert!(!framer.is_partial());
    }
    let each = (HELD.get() - before) / 100;
    assert!(each <= 200, "S020: {each} bytes");
}

/// Memory, beyond eight times its bytes, for the tree of a stanza with the maximum number of elements.
const TREE_BYTES_MAX: usize = 2 * 1024 * 1024;

/// The server parses a request into a tree, which does not belong to a connection. An arbiter has at most one, and
/// drops it after the response. Small elements need up to 32 times their bytes, but the limit on their number bounds
/// the total.
#[test]
fn s021_a_tree_is_bounded_by_its_bytes() {
    for unit in
        ["<b/>", "<b></b>", "x<b/>", "<b c=''/>", "<b c='' d='' e='' f=''/>", "<b xmlns='c'/>", "x", "&lt;"]
    {
        let count = (200_000 / unit.len()).min(9_900);
        // As in a request, most elements are one level deeper, because the first level allows only a few.
        let document = format!("{HEADER}<a><q>{}</q></a>", unit.repeat(count));
        let mut framer = Framer::new(XmlLimits::CLIENT);
        let mut input = document.as_bytes();
        framer.next(&mut input).expect("a header");
        let Ok(Some(XmlFrame::Element(raw))) = framer.next(&mut input) else { panic!("{unit}: no element") };
        let before = HELD.get();
        PEAK.set(before);
        let element = raw.to_element();
        let peak = usize::try_from(PEAK.get() - before).expect("more than before");
        drop(element);
        assert_eq!(HELD.get(), before, "S021: {unit}: gone with the tree");
        println!("S021: {unit}: {:.1} for each byte", peak as f64 / document.len() as f64);
        assert!(
            peak <= 8 * document.len() + TREE_BYTES_MAX,
            "S021: {unit}: {} bytes, {peak} held",
            document.len()
        );
    }
}
