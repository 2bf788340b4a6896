"""Looks up what the changelog tells users about a changed default."""

from pathlib import Path

CHANGELOG = Path(__file__).resolve().parents[2] / "CHANGELOG.md"
HEADINGS = ["Action needed", "Safer defaults"]


def is_announced(quote: str) -> bool:
    """True if the newest section has this text under "Action needed" or "Safer defaults"."""
    newest = CHANGELOG.read_text().split("\n## ")[1]
    parts = [newest.partition(f"\n### {heading}\n")[2].partition("\n### ")[0] for heading in HEADINGS]
    return bool(quote) and any(quote in " ".join(part.split()) for part in parts)
