-- A room has two places, and Tybalt may not stay once somebody asks again.

function room_enter(it)
    if it.is_entering and it.occupants >= 2 then
        return refuse("This room is full.")
    end
    if not it.is_entering and it.person == "tybalt@example.org" then
        return refuse("Your time is over.")
    end
end
