"""A bar chart as SVG, with a panel for each figure."""

from html import escape

COLUMNS = 2
PANEL_WIDTH, LABEL_WIDTH, BAR_WIDTH = 430, 160, 180
LINE, MARGIN = 24, 20
OURS, THEIRS, INK = "#1f6feb", "#8c959f", "#1f2328"

# A title, and for each bar its name, its value and the value as text.
Panel = tuple[str, list[tuple[str, float, str]]]


def svg(panels: list[Panel]) -> str:
    """Each panel has its own linear scale, which begins at zero."""
    panel_height = LINE * (2 + max(len(bars) for _, bars in panels))
    width = COLUMNS * PANEL_WIDTH + MARGIN
    height = -(-len(panels) // COLUMNS) * panel_height + MARGIN
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" height="{height}" '
        f'font-family="sans-serif" font-size="13" fill="{INK}">',
        f'<rect width="{width}" height="{height}" fill="#fff"/>',
    ]
    for number, panel in enumerate(panels):
        row, column = divmod(number, COLUMNS)
        parts += drawn(panel, MARGIN + column * PANEL_WIDTH, MARGIN + 12 + row * panel_height)
    return "\n".join([*parts, "</svg>", ""])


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
