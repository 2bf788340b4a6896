"""The figures of scripts/scale, each beside what it must reach and what it aims at."""

from dataclasses import dataclass
from typing import Any


@dataclass
class Figure:
    """`detail` has the measurements from which `value` was computed."""

    title: str
    value: float
    must: float
    aim: float
    detail: str
    is_more_better: bool = False
    # What went wrong while it was measured. Then the value does not count.
    faults: str = ""
    # The result as a sentence, if the manual shows it.
    sentence: str = ""

    def reaches(self, bound: float) -> bool:
        return not self.faults and (self.value >= bound if self.is_more_better else self.value <= bound)

    def verdict(self) -> str:
        return "aim" if self.reaches(self.aim) else "must" if self.reaches(self.must) else "MISSED"

    def __str__(self) -> str:
        sign = ">=" if self.is_more_better else "<="
        bounds = f"must {sign} {number(self.must)}, aim {sign} {number(self.aim)}"
        faults = f"; WRONG: {self.faults}" if self.faults else ""
        return f"{self.verdict():6} {number(self.value):>7}  {self.title} ({bounds})\n{'':16}{self.detail}{faults}"


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.2f}".rstrip("0").rstrip(".")


def cell(text: str) -> str:
    return text.replace("|", "\\|").replace("<", "&lt;")


def markdown(rows: dict[str, Any]) -> str:
    """The table of a run, from its JSON."""
    lines = ["| | measured | limit | from |", "|---|---:|---:|---|"]
    for name, row in rows.items():
        for figure in (Figure(**fields) for fields in row["figures"]):
            detail = cell("; ".join(filter(None, [figure.detail, figure.faults])))
            value = number(figure.value) + ("" if figure.reaches(figure.must) else ", **missed**")
            limit = f"{'≥' if figure.is_more_better else '≤'} {number(figure.must)}"
            lines.append(f"| {figure.title} | {value} | {limit} | {detail} |")
        if row["error"]:
            lines.append(f"| `{name}` | | | the measurement failed |")
    return "\n".join(lines) + "\n"
