-- A backend allows each new room, and gives its settings. It answers { "settings": { "roomname": "Ball" } },
-- or { "refusal": "Why not" }.
--
--     services = { backend = "https://backend.example.org/rooms" }

function room_create(it)
    local answer = ask("backend", { room = it.room, creator = it.person })
    if answer.refusal then
        return refuse(answer.refusal, "not-allowed")
    end
    return { settings = answer.settings }
end
