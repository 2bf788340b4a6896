-- Everybody can enter a room once.

function room_enter(it)
    if count(sha256(it.person)) > 1 then
        return refuse("You have used your ticket.", "not-allowed")
    end
end
