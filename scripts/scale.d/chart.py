"""Bar charts and line charts as SVG, with a panel for each figure."""

from html import escape

COLUMNS = 2
PANEL_WIDTH, LABEL_WIDTH, BAR_WIDTH = 430, 160, 180
LINE, MARGIN = 24, 20
OURS, THEIRS, INK = "#1f6feb", "#8c959f", "#1f2328"
PLOT_LEFT, PLOT_WIDTH, PLOT_HEIGHT, LEGEND_WIDTH = 70, 640, 170, 170
COLOURS = [OURS, "#bc4c00", "#1a7f37", "#8250df", "#bf3989", "#9a6700", "#1b7c83", THEIRS]

# The points of each line of a panel, by the line's name.
Lines = dict[str, list[tuple[float, float]]]
# A title, and for each bar its name, its value and the value as text.
Panel = tuple[str, list[tuple[str, float, str]]]


def svg(panels: list[Panel]) -> str:
    """Each panel has its own linear scale, which begins at zero."""
    panel_height = LINE * (2 + max(len(bars) for _, bars in panels))
    width = COLUMNS * PANEL_WIDTH + MARGIN
    height = -(-len(panels) // COLUMNS) * panel_height + MARGIN
    parts = []
    for number, panel in enumerate(panels):
        row, column = divmod(number, COLUMNS)
        parts += drawn(panel, MARGIN + column * PANEL_WIDTH, MARGIN + 12 + row * panel_height)
    return document(width, height, parts)


def document(width: int, height: int, parts: list[str]) -> str:
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" height="{height}" '
        f'font-family="sans-serif" font-size="13" fill="{INK}">',
        f'<rect width="{width}" height="{height}" fill="#fff"/>', *parts, "</svg>", "",
    ])


def drawn(panel: Panel, left: int, top: int) -> list[str]:
    title, bars = panel
    parts = [f'<text x="{left}" y="{top}" font-weight="bold">{escape(title)}</text>']
    most = max(value for _, value, _ in bars)
    for number, (name, value, text) in enumerate(bars, 1):
        x, y = left + LABEL_WIDTH, top + number * LINE
        length = max(1, BAR_WIDTH * value / most) if most > 0 else 1
        colour = OURS if name.startswith("Stentor") else THEIRS
        parts += [
            f'<text x="{left}" y="{y}">{escape(name)}</text>',
            f'<rect x="{x}" y="{y - 13}" width="{length:.1f}" height="17" fill="{colour}"/>',
            f'<text x="{x + length + 6:.1f}" y="{y}">{escape(text)}</text>',
        ]
    return parts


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
            f'<path d="M{PLOT_LEFT} {y}H{right}" stroke="#d0d7de"/>',
            f'<text x="{PLOT_LEFT - 6}" y="{y + 4}" text-anchor="end">{share * y_max:,.{int(y_max < 20)}f}</text>',
            f'<text x="{x}" y="{bottom + 18}" text-anchor="middle">{share * x_max:.3g}{unit}</text>',
        ]
    for number, (name, points) in enumerate(panel.items()):
        colour = COLOURS[number % len(COLOURS)]
        path = " ".join(f"{PLOT_LEFT + x / x_max * PLOT_WIDTH:.1f},{bottom - y / y_max * PLOT_HEIGHT:.1f}"
                        for x, y in points)
        parts += [
            f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="1.5"/>',
            f'<text x="{right + 12}" y="{top + 10 + number * 16}" fill="{colour}">{escape(name)}</text>',
        ]
    return parts
