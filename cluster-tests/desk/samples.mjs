// Compares the samples of docs/app-stanzas.md with real stanzas and events.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import parse from "@xmpp/xml/lib/parse.js";

const PAGE = readFileSync(new URL("../../docs/app-stanzas.md", import.meta.url), "utf8");
/** The attributes whose values come from the protocol, and not from the example. */
const FIXED = ["xmlns", "type", "var", "code", "affiliation", "role", "complete", "closed"];

const blocks = (language) => [...PAGE.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "gms"))].map(([, text]) => text);

/** An element without its texts, ids and the names in its addresses. The order of children counts. */
function shapeOf(element, isTop = true) {
  const attributes = Object.entries(element.attrs).flatMap(([name, value]) => {
    // The page leaves out the namespace of the stream.
    if (value === undefined || (isTop && name === "xmlns")) return [];
    if (FIXED.includes(name) || value.startsWith("urn:")) return `${name}=${value}`;
    if (["from", "to", "jid", "by"].includes(name)) return `${name}=${value.includes("@") ? "@" : ""}${value.includes("/") ? "/" : ""}`;
    return value ? name : `${name}=`;
  });
  const children = element.getChildElements().map((child) => shapeOf(child, false));
  return `<${[element.name, ...attributes.sort()].join(" ")}>${element.getText().trim() && "…"}${children.join("")}</>`;
}

/** Each stanza on the page must have the shape of a real one, or of the message in a real result. */
export function checkStanzas(traffic) {
  const inner = traffic.flatMap((stanza) => stanza.getChild("result")?.getChild("forwarded")?.getChild("message") ?? []);
  const real = new Set([...traffic, ...inner].map((stanza) => shapeOf(stanza)));
  const samples = blocks("xml").flatMap((text) => parse(`<page>${text}</page>`).getChildElements());
  assert.ok(samples.length > 0);
  assert.deepEqual(samples.map((sample) => shapeOf(sample)).filter((shape) => !real.has(shape)), []);
}

/** The page's event must have the keys and the types of this event of a `room.post`, and the same kind of author. */
export function checkPostEvent(event) {
  const types = (object) => Object.fromEntries(Object.entries(object).map(([key, value]) => [key, value && typeof value]));
  const shape = ({ data, ...rest }) => [types(rest), rest.type, types(data), data.kind, data.author === data.room];
  assert.deepEqual(blocks("json").map((text) => shape(JSON.parse(text))), [shape(event)]);
}
