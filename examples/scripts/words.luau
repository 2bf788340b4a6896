-- Masks words, and refuses links from accounts that are less than a day old.
--
--     options = { words = ["casino", "lottery"] }

local words = regex(`(?i)\\b({table.concat(options.words, "|")})\\b`)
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
