//! The phrases of `phrases.rs`. **Never change them or their order**: stored entries refer to their numbers.

/// The parts that the server writes, and then those that clients write, once with each kind of quotes. They have the
/// bytes of `placeholders.rs`. Each begins with `<`, `@` or a quote, and has at least three bytes.
macro_rules! phrases {
    ([$($own:literal),* $(,)?], [$(($first:literal $(, $next:literal)*)),* $(,)?]) => {
        &[$($own,)* $(concat!($first $(, "'", $next)*),)* $(concat!($first $(, "\"", $next)*),)*]
    };
}

/// Common parts of entries. In the second list, a comma stands for a quote.
pub(super) const PHRASES: &[&str] = phrases!(
    [
        "' way='in' archive='1' to='any'><message to='\x01' from='",
        "' way='in' archive='1' to='named'><message to='\x01/",
        "' way='in' to='any'><message to='\x01' from='",
        "' way='in' to='named'><message to='\x01/",
        "' way='out' archive='1' stream='\x03' count='",
        "' way='out' archive='1'><message to='",
        "' way='out' stream='\x03' count='",
        "' way='said' archive='1' by='",
        "'><message to='",
        "'><message from='\x01/",
        "@\x02/",
        "@\x02' from='\x01/",
        "' from='\x01/",
        "' from='",
        "' type='chat' id='\x04'>",
        "' type='chat' id='\x04",
        "' type='chat' id='",
        "' type='groupchat' id='\x04'>",
        "' type='groupchat' id='",
        "' id='\x04'>",
        "' id='",
        "' xml:lang='",
        "' xml:lang='en'>",
        "'><body>",
        "<body>",
        "</body>",
        "</body></message>",
        "</message>",
        "<thread>",
        "</thread>",
        "<reaction>",
        "</reaction></reactions>",
        "</key><iv>\x05</iv></header><payload>\x05</payload></encrypted>",
    ],
    [
        ("<received xmlns=", "urn:xmpp:receipts", " id=", "\x04", "/>"),
        ("<received xmlns=", "urn:xmpp:receipts", " id=", ""),
        ("<received xmlns=", "urn:xmpp:chat-markers:0", " id=", ""),
        ("<displayed xmlns=", "urn:xmpp:chat-markers:0", " id=", "\x04", "/>"),
        ("<displayed xmlns=", "urn:xmpp:chat-markers:0", " id=", ""),
        ("", " xmlns=", "urn:xmpp:receipts", "/>"),
        ("", " xmlns=", "urn:xmpp:chat-markers:0", "/>"),
        ("<received id=", ""),
        ("<displayed id=", ""),
        ("<store xmlns=", "urn:xmpp:hints", "/>"),
        ("<store xmlns=", "urn:xmpp:hints", "/></message>"),
        ("<request xmlns=", "urn:xmpp:receipts", "/>"),
        ("<markable xmlns=", "urn:xmpp:chat-markers:0", "/>"),
        ("<origin-id xmlns=", "urn:xmpp:sid:0", " id=", "\x04", "/>"),
        ("<origin-id xmlns=", "urn:xmpp:sid:0", " id=", ""),
        ("<origin-id id=", ""),
        ("", " xmlns=", "urn:xmpp:sid:0", "/>"),
        ("<active xmlns=", "http://jabber.org/protocol/chatstates", "/>"),
        ("<occupant-id xmlns=", "urn:xmpp:occupant-id:0", " id=", ""),
        ("<replace xmlns=", "urn:xmpp:message-correct:0", " id=", ""),
        ("<reactions xmlns=", "urn:xmpp:reactions:0", " id=", ""),
        ("<reply xmlns=", "urn:xmpp:reply:0", ""),
        ("<fallback xmlns=", "urn:xmpp:fallback:0", " for=", ""),
        ("<x xmlns=", "jabber:x:oob", "><url>https://"),
        ("<encrypted xmlns=", "eu.siacs.conversations.axolotl", "><header sid=", ""),
        ("<encrypted xmlns=", "urn:xmpp:omemo:2", "><header sid=", ""),
        ("", "><key rid=", ""),
        ("", ">\x05</key><key rid=", ""),
        ("", ">\x05</key><iv>\x05</iv></header><payload>\x05</payload></encrypted>"),
        ("", " prekey=", "true"),
        ("<encryption xmlns=", "urn:xmpp:eme:0", " name=", "OMEMO", " namespace=", ""),
        (
            "<encryption xmlns=",
            "urn:xmpp:eme:0",
            " name=",
            "OMEMO",
            " namespace=",
            "eu.siacs.conversations.axolotl",
            "/>"
        ),
    ]
);
