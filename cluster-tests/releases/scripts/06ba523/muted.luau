-- A backend says until when a sender is muted, in nanoseconds.
--
--     services = { backend = "https://backend.example.org/muted" }

function sent(message, it)
    if ask("backend", { account = it.account, age = it.age }).muted_until > now() * 1e9 then
        return refuse("You are muted.")
    end
end
