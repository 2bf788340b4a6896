"""Looks up what the changelog tells users about a changed default."""

from pathlib import Path

CHANGELOG = Path(__file__).resolve().parents[2] / "CHANGELOG.md"


def is_announced(quote: str) -> bool:
    """True if the newest section has this text under "Action needed"."""
    newest = CHANGELOG.read_text().split("\n## ")[1]
    actions = newest.partition("\n### Action needed\n")[2].partition("\n### ")[0]
    return bool(quote) and quote in " ".join(actions.split())
