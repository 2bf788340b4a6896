// Converse.js, and the libraries that it brings. Its script exports them only as a global.
import "../converse.min.js";

export const { converse } = window;
export const { Stanza, Strophe, html, sizzle, stx, u } = converse.env;

// The prototypes of the models that send messages: a chat, a room, and the private chat with a room's occupant.
export const chatPrototypes = ({ ChatBox, MUC, MUCOccupant }) => [ChatBox.prototype, MUC.prototype, MUCOccupant.prototype];

// Replaces a custom element by the subclass that `extend` returns for its class.
export function extendElement(api, name, extend) {
  api.elements.define(name, extend(api.elements.registry[name]));
}
