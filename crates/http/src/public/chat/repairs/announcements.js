// Converse stores the feed of the server's messages only when the user opens it, so a reload before that loses them. And it shows a
// message twice that the server delivers again.
export default function keepAnnouncements({ exports }) {
  const { prototype } = exports.HeadlinesFeed;
  const { createMessage } = prototype;
  prototype.createMessage = function (attributes, options) {
    this.save();
    const { msgid, body } = attributes;
    const create = () => (msgid && this.messages.findWhere({ msgid, body })) || createMessage.call(this, attributes, options);
    // The queue of other chats, so that a copy waits for its original.
    this.msg_chain = (this.msg_chain ?? this.messages.fetched).then(create, create);
    return this.msg_chain;
  };
}
