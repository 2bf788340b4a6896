-- Drops spam without telling the spammer, and limits the contact requests of this server's own accounts.
--
--     options = { words = ["casino", "lottery"], per_domain = 100, requests = 20 }

-- Matches each word as it is written, also one such as "c++" or "t.me". The longest goes first.
local choices = {}
for _, word in options.words do
    if word ~= "" then
        table.insert(choices, (word:gsub("[\\.+*?()|%[%]{}^$]", "\\%0")))
    end
end
table.sort(choices, function(one, other)
    return #one > #other
end)
-- An empty pattern would match everywhere. `\b\B` matches nowhere.
local pattern = if #choices > 0 then table.concat(choices, "|") else "\\b\\B"
local words = regex("(?i)\\b{start-half}(" .. pattern .. ")\\b{end-half}")

-- The children that carry text beside `body`. Each can occur several times, for example in other languages.
local text_elements = {
    { "subject", "jabber:client" },
    { "status", "jabber:client" }, -- of a contact request
    { "nick", "http://jabber.org/protocol/nick" },
    { "x", "http://jabber.org/protocol/muc#user" }, -- an invitation through a room
    { "x", "jabber:x:conference" }, -- a direct invitation
    { "x", "jabber:x:oob" }, -- a link
    { "mentions", "urn:xmpp:mmn:0" },
}

local function has_word(element)
    if words:find(element.text) or words:find(element.attributes.reason) then
        return true
    end
    for _, child in element.children do
        if has_word(child) then
            return true
        end
    end
    return false
end

local function is_spam(stanza)
    for _, name in text_elements do
        for _, element in stanza:children_named(name[1], name[2]) do
            if has_word(element) then
                return true
            end
        end
    end
    return words:find(stanza.body) ~= nil
end

function received(stanza, it)
    if it.is_contact then
        return
    end
    if is_spam(stanza) then
        return drop()
    end
    -- All users of another domain together may reach strangers here only so often in an hour.
    local from = domain(it.sender)
    local is_counted = stanza.body or stanza.type == "subscribe"
    if is_counted and from ~= domain(it.account) and host_count(from, 3600) > options.per_domain then
        return drop()
    end
end

function contact_request(_, it)
    if not it.is_contact and count("requests", 86400) > options.requests then
        return refuse("You have sent many contact requests today.")
    end
end
