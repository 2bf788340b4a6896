"""The servers of scripts/compare with a rule that masks five words in each message."""

from pathlib import Path

from servers import Prosody, Stentor

WORDS = ["casino", "lottery", "jackpot", "bitcoin", "winner"]
SCRIPT = """local words = regex("(?i)\\\\b(%s)\\\\b")

function sent(message)
    message.body = words:replace(message.body, "***")
end
"""
MODULE = """local words = { %s }

local function mask(event)
    local body = event.stanza:get_child("body")
    if body and body[1] then
        body[1] = body[1]:gsub("%%w+", function(word) return words[word:lower()] and "***" end)
    end
end

module:hook("pre-message/bare", mask)
module:hook("pre-message/full", mask)
"""


class ProsodyFiltering(Prosody):
    name = "Prosody, module"
    modules = '"words";'
    folder: Path

    def configure(self) -> None:
        (self.folder / "mod_words.lua").write_text(MODULE % ", ".join(f"{word} = true" for word in WORDS))
        self.settings = f'{Prosody.settings}\nplugin_paths = {{ "{self.folder}" }}'
        super().configure()


class StentorFiltering(Stentor):
    name = "Stentor, script"
    more = '[[script]]\nname = "words"\nfile = "words.luau"'
    folder: Path

    def configure(self) -> None:
        (self.folder / "words.luau").write_text(SCRIPT % "|".join(WORDS))
        super().configure()


class StentorFilteringKept(StentorFiltering):
    name = "Stentor, kept, script"
    keep = archive = "true"
    is_compared = False
