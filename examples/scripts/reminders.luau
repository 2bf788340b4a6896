-- Reminders that survive a crash. An app asks its own account:
--
--     <iq type='set' id='1'><remind xmlns='urn:example:reminders' seconds='600'>Tea</remind></iq>

namespaces = { "urn:example:reminders" }

function request(iq)
    local seconds, text = tonumber(iq.payload.attributes.seconds or ""), iq.payload.text
    if iq.type ~= "set" or not seconds or not (seconds >= 0 and seconds <= 365 * 86400) or #text > 1000 then
        return refuse("A reminder has up to a year of seconds, and a short text.", "bad-request")
    end
    if count("today", 86400) > 100 then
        return refuse("You can set 100 reminders a day.", "resource-constraint")
    end
    local id = count("id")
    timer(id, seconds, text)
    return { result = `<reminder xmlns='urn:example:reminders' id='{id}'/>` }
end

function event(it)
    send(it.account, `Reminder: {it.data}`)
end
