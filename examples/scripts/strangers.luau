-- In its first week, an account may begin chats with five strangers an hour.

function sent(message, it)
    if it.age > 7 * 86400 or it.is_contact or message.type == "groupchat" or not message.body then
        return
    end
    local stranger = sha256(bare(message.to))
    if get(stranger) then
        return
    end
    if count("strangers", 3600) > 5 then
        return refuse("You have written to many strangers. Please try again in an hour.")
    end
    set(stranger, true, 7 * 86400)
end
