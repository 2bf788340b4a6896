-- A new account gets a contact, a room and a greeting.
--
--     role = "administer"
--     options = { contact = "support@example.org", room = "lobby@rooms.example.org" }

events = { "account.created" }

function event(it)
    call("user.befriend", { jid = it.account, contact = options.contact })
    call("room.affiliate", { room = options.room, person = it.account, affiliation = "member" })
    send(it.account, `Welcome! Write to {options.contact} for help, or join xmpp:{options.room}?join`)
    tally("greeted")
end
