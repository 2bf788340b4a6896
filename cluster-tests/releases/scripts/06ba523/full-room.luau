-- A room has two places.

function room_enter(it)
    if it.occupants >= 2 and it.affiliation ~= "owner" then
        return refuse("This room is full.")
    end
end
