-- Reserves some names, and lets the group "staff" log in only from the office.
--
--     options = { office = "192.0.2.0/24" }

local reserved = regex("^(admin|root|support|abuse|postmaster)")

function register(it)
    if reserved:find(it.name) and not it.is_invited then
        return refuse("This name is reserved.", "not-acceptable")
    end
end

function login(it)
    if table.find(it.groups, "staff") and not in_network(it.address, options.office) then
        log("staff outside the office:", it.address)
        return refuse("Staff can log in only from the office.", "not-allowed")
    end
end
