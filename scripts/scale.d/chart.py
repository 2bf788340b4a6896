"""Line charts as SVG."""

import math
from collections.abc import Callable
from html import escape

LINE, MARGIN = 24, 20
OURS, THEIRS, INK = "#1f6feb", "#8c959f", "#1f2328"
GRID = 'stroke="#d0d7de"'
PLOT_LEFT, PLOT_WIDTH, PLOT_HEIGHT, LEGEND_WIDTH = 70, 640, 170, 170
COLOURS = [OURS, "#bc4c00", "#1a7f37", "#8250df", "#bf3989", "#9a6700", "#1b7c83", THEIRS]

# The points of each line of a panel, by the line's name.
Lines = dict[str, list[tuple[float, float]]]


def document(width: int, height: int, parts: list[str]) -> str:
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" height="{height}" '
        f'font-family="sans-serif" font-size="13" fill="{INK}">',
        f'<rect width="{width}" height="{height}" fill="#fff"/>', *parts, "</svg>", "",
    ])


def lines(panels: dict[str, Lines], x_unit: str) -> str:
    """Line charts, by their titles, one below the other. They share the x axis, and all axes begin at zero."""
    x_max = max((x for panel in panels.values() for points in panel.values() for x, _ in points), default=0) or 1
    panel_height = PLOT_HEIGHT + 3 * LINE
    parts = []
    for number, (title, panel) in enumerate(panels.items()):
        top = MARGIN + LINE + number * panel_height
        parts.append(f'<text x="{PLOT_LEFT}" y="{top - 10}" font-weight="bold">{escape(title)}</text>')
        parts += plotted(panel, top, x_max, x_unit)
    return document(PLOT_LEFT + PLOT_WIDTH + LEGEND_WIDTH, MARGIN + len(panels) * panel_height, parts)


def plotted(panel: Lines, top: int, x_max: float, x_unit: str) -> list[str]:
    y_max = max((y for points in panel.values() for _, y in points), default=0) or 1
    bottom, right = top + PLOT_HEIGHT, PLOT_LEFT + PLOT_WIDTH
    parts = []
    for share in (0, 0.25, 0.5, 0.75, 1):
        x, y = PLOT_LEFT + share * PLOT_WIDTH, bottom - share * PLOT_HEIGHT
        unit = f" {escape(x_unit)}" if share == 1 else ""
        parts += [
            f'<path d="M{PLOT_LEFT} {y}H{right}" {GRID}/>',
            f'<text x="{PLOT_LEFT - 6}" y="{y + 4}" text-anchor="end">{share * y_max:,.{int(y_max < 20)}f}</text>',
            f'<text x="{x}" y="{bottom + 18}" text-anchor="middle">{share * x_max:.3g}{unit}</text>',
        ]
    x_scale, y_scale = PLOT_WIDTH / x_max, PLOT_HEIGHT / y_max
    return parts + polylines(panel, top, lambda x, y: (PLOT_LEFT + x * x_scale, bottom - y * y_scale))


def polylines(panel: Lines, top: int, position: Callable[[float, float], tuple[float, float]]) -> list[str]:
    """The lines, and their names on the right."""
    parts, legend = [], PLOT_LEFT + PLOT_WIDTH + 12
    for number, (name, points) in enumerate(panel.items()):
        colour = COLOURS[number % len(COLOURS)]
        path = " ".join("{:.1f},{:.1f}".format(*position(x, y)) for x, y in points)
        parts += [
            f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="1.5"/>',
            f'<text x="{legend}" y="{top + 10 + number * 16}" fill="{colour}">{escape(name)}</text>',
        ]
    return parts


def decades(values: list[float]) -> range:
    """The powers of ten that enclose the values."""
    return range(math.floor(math.log10(min(values))), math.floor(math.log10(max(values))) + 2)


def logarithmic(title: str, panel: Lines, y_limit: float) -> str:
    """One chart with logarithmic axes, and a dashed line at `y_limit`."""
    top, height = MARGIN + LINE, 2 * PLOT_HEIGHT
    points = [point for line in panel.values() for point in line]
    xs, ys = decades([x for x, _ in points]), decades([y_limit, *(y for _, y in points)])

    def position(x: float, y: float) -> tuple[float, float]:
        return (PLOT_LEFT + (math.log10(x) - xs[0]) / (len(xs) - 1) * PLOT_WIDTH,
                top + height - (math.log10(y) - ys[0]) / (len(ys) - 1) * height)

    def level(value: float, stroke: str) -> list[str]:
        y = position(1, value)[1]
        return [f'<path d="M{PLOT_LEFT} {y:.1f}h{PLOT_WIDTH}" {stroke}/>',
                f'<text x="{PLOT_LEFT - 6}" y="{y + 4:.1f}" text-anchor="end">{value:,g}</text>']

    parts = [f'<text x="{PLOT_LEFT}" y="{top - 14}" font-weight="bold">{escape(title)}</text>']
    for power in ys:
        parts += level(10.0 ** power, GRID)
    for power in xs:
        x = position(10.0 ** power, 1)[0]
        parts += [f'<path d="M{x:.1f} {top}v{height}" {GRID}/>',
                  f'<text x="{x:.1f}" y="{top + height + 18}" text-anchor="middle">{10.0 ** power:,g}</text>']
    parts += level(y_limit, f'stroke="{INK}" stroke-dasharray="4 4"') + polylines(panel, top, position)
    return document(PLOT_LEFT + PLOT_WIDTH + LEGEND_WIDTH, top + height + 2 * MARGIN, parts)
