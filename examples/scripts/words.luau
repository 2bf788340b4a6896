-- Masks words, and refuses links from accounts that are less than a day old.
--
--     options = { words = ["casino", "lottery"] }

-- Matches each word as it is written, also one such as "c++" or "t.me". The longest goes first.
local choices = {}
for _, word in options.words do
    if word ~= "" then
        table.insert(choices, (word:gsub("[\\.+*?()|%[%]{}^$]", "\\%0")))
    end
end
table.sort(choices, function(one, other)
    return #one > #other
end)
-- An empty pattern would match everywhere. `\b\B` matches nowhere.
local pattern = if #choices > 0 then table.concat(choices, "|") else "\\b\\B"
local words = regex("(?i)\\b{start-half}(" .. pattern .. ")\\b{end-half}")
local link = regex("(?i)https?://")

function sent(message, it)
    if it.age < 86400 and link:find(message.body) then
        return refuse("New accounts cannot send links.")
    end
    message.body = words:replace(message.body, "***")
end

-- People on other servers pass only this hook.
function room_message(message)
    message.body = words:replace(message.body, "***")
end
