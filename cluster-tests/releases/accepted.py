"""The intended differences from what a release has recorded. Each must still occur.

Each entry is a pattern for the line that reports a difference, and the reason.
"""

import re

UP_TO_0_1 = "^(f7c30a5|06ba523) > "
SUBJECTS_OF_0_3 = ["backup", "member", "component", "queue", "group"]
CLOSED_SUBJECTS = "a client that was generated for an earlier release fails on this subject; the key `part` has it"

CORRECTED_RESULTS = [
    (r"^2da2d77 > stanzas > node's settings .* pubsub#(contact|language|purge_offline|roster_groups_allowed)\b",
     "the fields had other types than XEP-0060 registers"),
    (r'^\w+ > stanzas > node.s settings .* pubsub#max_payload_size > .*: was "max", is "<string>"$',
     "the manual gave a number of bytes, and Smack throws for anything else; a submitted form may still have `max`"),
    (r"^2da2d77 > stanzas > room's settings .* muc#roomconfig_(archivedays|avatarpresence|findnickname|presencemax)$",
     "XEP-0068 reserves the prefix for registered fields; a submitted form may still use these names"),
    (r"^f7c30a5 > manual with --json > certificates.md: certificate list > output > expires: was null",
     "a certificate in a file was listed without its expiry"),
    (UP_TO_0_1 + r'backend.* missing .*"body": "Hallo".*"message.offline"',
     "a correction notified an absent person a second time"),
    (UP_TO_0_1 + r'backend.* further .*"body": null, "from": "juliet@.*"message.offline"',
     "a file without a text notified nobody; invitations and calls had such events without a body already"),
    (UP_TO_0_1 + r'backend.* > (archive|chats) > .* text: was null, is "<string>"',
     "an invitation had no body, so apps without MUC showed nothing"),
    (UP_TO_0_1 + r'backend.* (missing|further) {"data": {"account": "nurse@[^}]*"from": "ball@rooms.example.org",',
     "the events of that invitation have its body too"),
    (r"^06ba523 > examples/scripts/tokens.luau.* > (subscription: was .forbidden|all messages for tybalt: further)",
     "room_enter got no claims for a request to subscribe"),
    (r"^847f005 > (commands > node create .*=100000|backend.* > too many items) >",
     "0.2.0 refused an option that 0.1.0 and each client may set"),
    (r"^847f005 > backend.* > parameter also in the query >",
     "0.2.0 refused a request that 0.1.0 had handled rightly"),
    (r"^49ead88 > warnings > user.restore, without the group > warnings: lacks",
     "a deleted account now stays in its groups, so its restoration has no group to return to"),
    (r'^49ead88 > operations > audit > entries > (domain|detail): was null, is "example.org"$',
     "the entries of an export and an import named no domain, so `audit --domain` left them out"),
]
# Where 0.3.0 has broken the promise, and cannot be followed together with the earlier releases. Each pattern names
# the repaired result, so the break cannot return.
REPAIRED_BREAKS = [
    *((rf'^49ead88 > (alerts|cluster) > alert {subject} > API \w+ > subject: was "{subject}", is "other"$',
       CLOSED_SUBJECTS) for subject in SUBJECTS_OF_0_3),
    (r'^49ead88 > warnings > name beside a first name: was "Annie Ann Lee", is "Ann Lee"$',
     "0.3.0 took a full name for a surname"),
    *((rf'^49ead88 > notices > {label} > form: was "rooms normal x, rooms normal body", is "rooms normal x body"$',
       "0.2.0 has documented the text beside the element")
      for label in ["program: (member|admin|owner|outcast|member again|no member)", "program: end of the room",
                    "(program|chat app): a backend's text"]),
    (r'^49ead88 > notices > chat app: [\w ]+ > form: .*, is "rooms (groupchat x|normal event), domain chat body"$',
     "Gajim and Dino take a text from a room's address for a one-to-one chat"),
    (r"^49ead88 > notices > chat app: [\w ]+ > parts: lacks /{urn:xmpp:hints}no-permanent-store$",
     "that text from the domain is an ordinary message"),
]
# Where two releases conflict, a program without `written_for` gets the safe behaviour, and `stentor check` names it. No
# pattern here matches the second session, in which the program has that line.
CONFLICTS = [
    (r"^06ba523 > examples/scripts/office.luau > account page of nurse: was 303, is 403",
     "in 0.2.0, the same script keeps the staff off the page from outside the office"),
    (r"^06ba523 > (examples/scripts/tokens|scripts/one-ticket).luau"
     r" > (archive from outside|all messages for device-1):",
     "in 0.2.0, the same script keeps people from reading the room"),
    (r"^06ba523 > scripts/one-ticket.luau > all messages for tybalt: missing .*After the reload",
     "the subscription is suspended, where 0.2.0 ended it"),
    (UP_TO_0_1 + r'backend > all events: further {"data": {"account": "romeo@[^}]*"from": "ball@rooms.example.org",',
     "a receiver for 0.2.0 learns of a room's notices by these events"),
    (r'^847f005 > backend > all events: missing .*"body": null.*"type": "room.message"',
     "a subject as a message without a body can block the queue of a receiver for 0.1.0"),
]
# The differences between OpenAPI files.
DESCRIPTIONS = [
    (f"^49ead88 > /api/v1/(status|overview): removed the `{subject}` enum value .*subject`", CLOSED_SUBJECTS)
    for subject in SUBJECTS_OF_0_3
] + [
    (UP_TO_0_1 + f"/api/v1/(status|overview): added the new `{subject}` enum value .*subject`",
     "0.2.0 released this subject, and programs for it rely on it")
    for subject in ["script", "push", "block-list"]
] + [
    ("^f7c30a5 > /api/v1/overview: added the new `(directory|job|provider|report|settings|webhook)` enum .*subject`",
     "0.1.0 released these subjects, and programs for it rely on them"),
    (r"^f7c30a5 > /api/v1/(status|user.show): .*`(uploads(/free_bytes|/used_bytes)?|disabled(/age_seconds|/reason)?)`",
     "the same object has got a schema name, which oasdiff takes for another type; the file of 0.1.0 has that name"),
]
PATTERNS = [pattern for pattern, _ in CORRECTED_RESULTS + REPAIRED_BREAKS + CONFLICTS]


def is_accepted(difference: str) -> bool:
    return any(re.search(pattern, difference) for pattern in PATTERNS)
