//! QR codes: for terminals, and for pages.

use std::fmt::Write as _;

use qrcode::{Color, EcLevel, QrCode};

/// Light modules around a code, which scanners need.
const MARGIN: usize = 2;

/// The modules of a text's code, with the margin. `None` if the text is too long for one.
fn modules(text: &str) -> Option<Vec<Vec<bool>>> {
    let code = QrCode::with_error_correction_level(text, EcLevel::L).ok()?;
    let width = code.width();
    let colors = code.to_colors();
    let mut rows = vec![vec![false; width + 2 * MARGIN]; MARGIN];
    for row in colors.chunks(width) {
        let dark = row.iter().map(|color| *color == Color::Dark);
        let margin = || std::iter::repeat_n(false, MARGIN);
        rows.push(margin().chain(dark).chain(margin()).collect());
    }
    rows.extend(vec![vec![false; width + 2 * MARGIN]; MARGIN]);
    Some(rows)
}

/// The code as lines of text, with two rows each. The light modules are drawn, since most terminals show light text
/// on a dark background.
pub fn qr_lines(text: &str) -> Vec<String> {
    let rows = modules(text).unwrap_or_default();
    let line = |pair: &[Vec<bool>]| {
        let upper = pair.first().into_iter().flatten();
        let lower = pair.get(1).into_iter().flatten().copied().chain(std::iter::repeat(true));
        let block = |(upper, lower): (&bool, bool)| match (*upper, lower) {
            (false, false) => '█',
            (false, true) => '▀',
            (true, false) => '▄',
            (true, true) => ' ',
        };
        upper.zip(lower).map(block).collect()
    };
    rows.chunks(2).map(line).collect()
}

/// Renders the code as SVG for a web page. Returns an empty string if the text is too long.
pub fn svg(text: &str) -> String {
    let Some(rows) = modules(text) else { return String::new() };
    let width = rows.len();
    let mut path = String::new();
    for (y, row) in rows.iter().enumerate() {
        // One stroke for each run of dark modules keeps a page with a thousand codes small.
        let _ = write!(path, "M0 {y}.5");
        for run in row.chunk_by(|one, next| one == next) {
            let length = run.len();
            let _ = if run.contains(&true) { write!(path, "h{length}") } else { write!(path, "m{length} 0") };
        }
    }
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {width}\" role=\"img\" aria-label=\"QR code\">\
         <path stroke=\"#000\" d=\"{path}\"/></svg>"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_has_its_finder_and_margin() {
        let lines = qr_lines("xmpp:example.org");
        let first: Vec<char> = lines[1].chars().collect();
        // Two light modules, seven dark ones above, of which the second row has a light middle.
        assert_eq!(first[..10].iter().collect::<String>(), "██ ▄▄▄▄▄ █");
        assert!(svg("xmpp:example.org").contains("M0 2.5m2 0h7m"));
        assert_eq!(svg(&"x".repeat(10_000)), "");
    }
}
