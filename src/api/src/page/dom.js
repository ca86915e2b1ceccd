// DOM construction. All text goes through text nodes, so that nothing from a server or an operator becomes markup.

export const byId = id => document.getElementById(id);
export const show = (id, visible) => { byId(id).hidden = !visible; };

const isSet = value => value !== null && value !== undefined && value !== false && value !== "";

function fill(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) if (isSet(value)) node.setAttribute(name, value);
  node.append(...children.flat(Infinity).filter(isSet));
  return node;
}

export const el = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/** Updates the content of the element `id`. */
export const render = (id, ...children) => morph(byId(id), fill(byId(id).cloneNode(), {}, children));

/** Makes `old` look like `fresh` and touches only what differs, so that a selection, the focus and what was unfolded stay. */
function morph(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (old.nodeName !== fresh.nodeName) { old.replaceWith(fresh); return; }
  if (old.nodeType === Node.TEXT_NODE) { old.data = fresh.data; return; }
  for (const { name } of [...old.attributes]) if (!fresh.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const [before, after] = [[...old.childNodes], [...fresh.childNodes]];
  after.forEach((child, at) => before[at] ? morph(before[at], child) : old.append(child));
  before.slice(after.length).forEach(child => child.remove());
}

const TONES = {
  good: ["healthy", "leader", "follower", "succeeded", "serving", "ready", "deployed"],
  warn: ["degraded", "joining", "lagging", "rebuilding", "learner", "unknown", "warning", "cancelling", "cancelled",
    "draining", "rolling out", "canary", "rolled back", "syncing", "not ready", "maintenance"],
  bad: ["unavailable", "critical", "down", "silent", "stuck", "diverged", "unreachable", "absent", "failed", "refused", "rejected"],
};
export const tone = word => Object.keys(TONES).find(it => TONES[it].includes(word)) ?? "dim";
export const state = word => el("span", { class: "state " + tone(word) }, word);
export const dim = (...children) => el("span", { class: "dim" }, children);
export const hostName = name => el("span", { class: "host-name" }, name);

/** Shows the text between backticks as code. */
export const rich = text => text.split("`").map((part, at) => at % 2 ? el("code", {}, part) : part);

/** Narrow screens show the rows of a `wide` table as blocks. */
export function table(heads, rows, kind) {
  const cell = (content, at) => el("td", { "data-head": heads[at] }, content);
  return el("table", { class: kind },
    el("thead", {}, el("tr", {}, heads.map(head => el("th", { scope: "col" }, head)))),
    el("tbody", {}, rows.map(row => el("tr", {}, row.map(cell)))));
}

export const details = (title, ...content) => el("details", {}, el("summary", {}, title), content);

/** A link to the other page. A browser cannot resolve a Kubernetes Service, so its port is assumed to be forwarded like this page's. */
export function pageLink(address, text) {
  if (!/^https?:/.test(address) || !URL.canParse(address)) return null;
  const url = new URL(address);
  if (/\.svc(\.|$)/.test(url.hostname)) url.hostname = location.hostname;
  return el("a", { href: url.href }, text);
}
