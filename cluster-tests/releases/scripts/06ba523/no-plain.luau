-- Only apps with a modern login get in.

function login(it)
    if not (it.mechanism:match("^SCRAM") or it.mechanism:match("^HT")) then
        return refuse("Please update your app.")
    end
end
