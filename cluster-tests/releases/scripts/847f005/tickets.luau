-- Each message gets the number of its ticket, which is too long for a Luau number.
--
--     services = { backend = "https://backend.example.org/tickets" }

function sent(message, it)
    if message.body then
        message.body ..= ` ({ask("backend", { account = it.account }).ticket})`
    end
end
