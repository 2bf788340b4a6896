//! The dictionary of LZ4. **Never change it**: stored entries refer to its bytes.

/// Common parts of entries, with the bytes of `placeholders.rs`. The server writes single quotes, and clients write
/// both kinds. LZ4 indexes the dictionary for each entry, so its length costs time. It prefers later parts.
pub(super) const DICTIONARY: &[u8] = concat!(
    "<x xmlns='jabber:x:oob'><url>https://</url></x>",
    "<reactions xmlns='urn:xmpp:reactions:0'><reaction></reaction></reactions>",
    "<reply xmlns='urn:xmpp:reply:0'<fallback xmlns='urn:xmpp:fallback:0' for='",
    "<replace xmlns='urn:xmpp:message-correct:0'",
    "<encrypted xmlns='urn:xmpp:omemo:2'><keys jid='\x01'></keys>",
    "<encrypted xmlns=\"eu.siacs.conversations.axolotl\"><header sid=\"\">\x05</key><key rid=\"",
    "<encryption xmlns=\"urn:xmpp:eme:0\" name=\"OMEMO\" namespace=\"",
    "<store xmlns=\"urn:xmpp:hints\"/><request xmlns=\"urn:xmpp:receipts\"/>",
    "<markable xmlns=\"urn:xmpp:chat-markers:0\"/><origin-id xmlns=\"urn:xmpp:sid:0\" id=\"\x04\"/>",
    "<encrypted xmlns='eu.siacs.conversations.axolotl'><header sid='' prekey='true'>\x05</key><key rid='",
    "'>\x05</key><iv>\x05</iv></header><payload>\x05</payload></encrypted>",
    "<encryption xmlns='urn:xmpp:eme:0' name='OMEMO' namespace='",
    "<received xmlns='urn:xmpp:receipts' id='\x04'/><displayed xmlns='urn:xmpp:chat-markers:0' id='\x04'/>",
    "<occupant-id xmlns='urn:xmpp:occupant-id:0' id='",
    "' way='said' archive='1' by='' type='groupchat' id='",
    "' way='in' archive='1' to='named'><message to='\x01/",
    "' way='out' archive='1' stream='\x03' count=''><message to='@\x02' from='\x01/",
    "' way='in' archive='1' to='any'><message to='\x01' from='@\x02/",
    "' type='chat' id='\x04' xml:lang='en'><body>",
    "<markable xmlns='urn:xmpp:chat-markers:0'/><origin-id xmlns='urn:xmpp:sid:0' id='\x04'/>",
    "<store xmlns='urn:xmpp:hints'/>",
    "</body><active xmlns='http://jabber.org/protocol/chatstates'/><request xmlns='urn:xmpp:receipts'/></message>",
)
.as_bytes();
