-- Customers reach only the group "staff". Devices reach only their backend.
--
--     options = { customers = "customers.example.org", backend = "backend@example.org" }

function received(stanza, it)
    local sender = bare(stanza.from)
    if sender:match("^device%-") and it.account ~= options.backend then
        return refuse("Devices talk only to their backend.", "forbidden")
    end
    if domain(sender) == options.customers and not table.find(it.groups, "staff") then
        return refuse("Customers can write only to our staff.", "forbidden")
    end
end
