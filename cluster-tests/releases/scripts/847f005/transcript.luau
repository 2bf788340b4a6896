-- The nurse gets a copy of each message and each subject of a room.

events = { "room.message" }

function event(it)
    send("nurse@example.org", `{it.from} says {it.body or it.xml:match("<subject>(.-)</subject>")}`)
end
