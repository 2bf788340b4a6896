//! Charts as SVG paths. The images are stretched to any size, so all labels are in the page's text.

use std::fmt::Write as _;

/// The coordinates of all paths.
pub(crate) const VIEW_BOX: &str = "0 0 1000 100";
const WIDTH: f64 = 1_000.0;
const HEIGHT: f64 = 100.0;

/// A series of values over time.
#[derive(Debug, PartialEq)]
pub(crate) struct ChartCurve {
    /// The value at the upper edge.
    pub top: f64,
    pub line: String,
    /// The area below the line.
    pub area: String,
}

/// The position of a value in a series of `count`, whose last one is at the right edge. The width has `steps` steps.
fn x(index: usize, count: usize, steps: usize) -> f64 {
    WIDTH - (count - 1 - index) as f64 * WIDTH / steps.max(1) as f64
}

/// The smallest of 1, 2, 5, 10, 20 and so on that is not below `value`.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.max(1.0).log10().floor());
    [1.0, 2.0, 5.0].into_iter().map(|factor| factor * power).find(|top| *top >= value).unwrap_or(10.0 * power)
}

/// The curve of these values, the oldest first. It has a gap where there is no value.
pub(crate) fn curve(values: &[Option<f64>], steps: usize) -> ChartCurve {
    let top = round_up(values.iter().flatten().copied().fold(0.0, f64::max));
    let point = |(index, value): (usize, &Option<f64>)| {
        value.map(|value| (x(index, values.len(), steps), HEIGHT - value / top * HEIGHT))
    };
    let points: Vec<_> = values.iter().enumerate().map(point).collect();
    let mut line = String::new();
    let mut area = String::new();
    for run in points.split(Option::is_none) {
        let (Some(Some((first, _))), Some(Some((last, _)))) = (run.first(), run.last()) else { continue };
        let path = path(run.iter().flatten().copied());
        // A line without a length is drawn as a dot.
        let _ = write!(line, "M{path}h0");
        let _ = write!(area, "M{path} {last:.0},{HEIGHT} {first:.0},{HEIGHT}Z");
    }
    ChartCurve { top, line, area }
}

/// Returns the paths of a stacked area chart, the first series at the top. All series have the same length, and their
/// values are fractions of 1.
pub(crate) fn bands(series: &[Vec<f64>], steps: usize) -> Vec<String> {
    let count = series.first().map_or(0, Vec::len);
    let mut edge: Vec<_> = (0..count).map(|index| (x(index, count, steps), 0.0)).collect();
    let band = |shares: &Vec<f64>| {
        let upper = edge.clone();
        for ((_, y), share) in edge.iter_mut().zip(shares) {
            *y += share * HEIGHT;
        }
        let outline = path(upper.into_iter().chain(edge.iter().rev().copied()));
        if outline.is_empty() { outline } else { format!("M{outline}Z") }
    };
    series.iter().map(band).collect()
}

fn path(points: impl Iterator<Item = (f64, f64)>) -> String {
    points.map(|(x, y)| format!("{x:.0},{y:.1}")).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scale_ends_at_a_round_number() {
        for (value, top) in
            [(0.0, 1.0), (1.0, 1.0), (1.1, 2.0), (42.0, 50.0), (51.0, 100.0), (1_000.0, 1_000.0)]
        {
            assert_eq!(round_up(value), top, "{value}");
        }
    }

    #[test]
    fn curve_ends_now_and_has_gaps() {
        let drawn = curve(&[Some(5.0), None, Some(0.0), Some(10.0)], 10);
        assert_eq!(drawn.line, "M700,50.0h0M900,100.0 1000,0.0h0");
        assert_eq!(curve(&[], 10), ChartCurve { top: 1.0, line: String::new(), area: String::new() });
    }

    #[test]
    fn band_of_a_dead_member_closes() {
        let drawn = bands(&[vec![0.5, 1.0], vec![0.5, 0.0]], 1);
        assert_eq!(drawn, ["M0,0.0 1000,0.0 1000,100.0 0,50.0Z", "M0,50.0 1000,100.0 1000,100.0 0,100.0Z"]);
    }
}
