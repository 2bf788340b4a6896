-- A web service judges each text, in the order in which it was sent. It answers { "is_spam": true },
-- { "text": "A milder text" } or {}.
--
--     services = { moderation = "https://moderation.example.org/check" }
--     on_failure = "allow"

function sent(message, it)
    if not message.body then
        return
    end
    local answer = ask("moderation", { from = it.account, to = message.to, text = message.body })
    if answer.is_spam then
        return refuse("This looks like spam.")
    end
    message.body = answer.text or message.body
end
