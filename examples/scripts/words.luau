-- Masks words, and refuses links from accounts that are less than a day old.
--
--     options = { words = ["casino", "lottery"] }

-- An empty pattern would match everywhere. `\b\B` matches nowhere.
local choices = if #options.words > 0 then table.concat(options.words, "|") else "\\b\\B"
local words = regex(`(?i)\\b({choices})\\b`)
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
