-- The token of the login says which room its holder may enter, and who moderates:
--
--     { "sub": "juliet", "room": "ball", "moderator": true }

function room_enter(it)
    local claims = it.claims or {}
    if claims.room ~= "*" and claims.room ~= it.room:match("^[^@]+") then
        return refuse("Your token is not for this room.", "forbidden")
    end
    return { affiliation = if claims.moderator then "admin" else "member" }
end
