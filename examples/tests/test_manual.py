"""The manual's links lead somewhere, and its commands use flags that exist. Run by scripts/examples."""

import re
import unittest
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CLI = ROOT / "docs/reference/cli.md"
PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")])
FENCE = re.compile(r"^ *```.*?^ *```", re.M | re.S)


def prose(page: Path) -> str:
    return FENCE.sub("", page.read_text(encoding="utf-8"))


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", prose(page), re.M)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def flags_by_command() -> dict[str, set[str]]:
    """A test of the crate `muster` keeps the CLI reference equal to the program."""
    sections = re.split(r"^#+ (muster.*)\n", CLI.read_text(encoding="utf-8"), flags=re.M)[1:]
    return {
        command: set(re.findall(r"`(--?[\w-]+)", " ".join(re.findall(r"^\| (`-.*?) \| ", text, re.M))))
        for command, text in zip(sections[::2], sections[1::2], strict=True)
    }


def commands(text: str) -> Iterator[list[str]]:
    """The words of each `muster` command in a code block or in backticks, without quoted text."""
    code = [*FENCE.findall(text), *re.findall(r"`([^`]+)`", FENCE.sub("", text))]
    for block in code:
        for line in re.findall(r"(?:^ *|\$ |\$\(|\| |-- )(muster [a-z-].*)", block.replace("\\\n", " "), re.M):
            unquoted = re.sub(r"""'[^']*'|"[^"]*"|\$\([^)]*\)""", "TEXT", line)
            yield re.split(r" [|>#&]|[;)]", unquoted)[0].split()


class ManualTest(unittest.TestCase):
    def test_links_lead_to_a_file_and_a_heading(self) -> None:
        broken = []
        for page in PAGES:
            for path, anchor in re.findall(r"\]\((?!\w+:)([^)#]*)#?([^)]*)\)", prose(page)):
                target = page.parent / path if path else page
                if not target.exists() or (anchor and anchor not in anchors(target)):
                    broken.append(f"{page.relative_to(ROOT)}: {path}#{anchor}")
        self.assertEqual(broken, [])

    def test_commands_use_flags_that_exist(self) -> None:
        known = flags_by_command()
        unknown, checked = [], 0
        for page in set(PAGES) - {CLI}:
            for words in commands(page.read_text(encoding="utf-8")):
                command, allowed = "muster", known["muster"] | {"--help", "--version"}
                for word in words[1:]:
                    if f"{command} {word}" in known:
                        command = f"{command} {word}"
                        allowed |= known[command]
                    elif re.match(r"--?[a-z]", word) and word.split("=")[0] not in allowed:
                        unknown.append(f"{page.relative_to(ROOT)}: {command} {word}")
                checked += 1
        self.assertEqual(unknown, [])
        self.assertGreater(checked, 300)
