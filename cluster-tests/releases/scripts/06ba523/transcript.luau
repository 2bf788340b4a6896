-- The nurse gets a copy of each message in a room.

events = { "room.message" }

function event(it)
    send("nurse@example.org", `{it.from} says {it.body}`)
end
