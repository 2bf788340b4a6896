-- The staff manages its accounts only through the office.

function login(it)
    if it.mechanism == "account-page" and table.find(it.groups, "staff") then
        return refuse("Please ask the office.")
    end
end
