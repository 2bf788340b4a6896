-- Rooms whose names begin with "meeting-" end after an hour. Only moderators write there more often than every
-- ten seconds.
--
--     role = "moderate"
--     options = { seconds = 3600 }

events = { "room.created" }

local function is_meeting(room)
    return room:match("^meeting%-")
end

function room_message(message, it)
    if is_meeting(it.room) and message.body and it.role ~= "moderator" and count(sha256(it.person), 10) > 1 then
        return refuse("This room is in slow mode. Please wait ten seconds.")
    end
end

function event(it)
    if it.type == "timer" then
        call("room.destroy", { room = it.room, reason = "The time is over." })
    elseif is_meeting(it.room) then
        timer("end", options.seconds)
    end
end
