// The words and elements that all pages use. Text always enters a page as text, never as HTML.

/** @typedef {{member?: string, kind: string, text: string}} Finding */

/** @type {(id: string) => any} */
export const $ = id => document.getElementById(id);

/** @type {(n: number) => string} */
export const number = n => Math.round(n).toLocaleString("en");

/** @type {(n: number, one: string, many: string) => string} */
export const plural = (n, one, many) => `${number(n)} ${n === 1 ? one : many}`;

/** @type {(n: number) => string} */
export const count = n => plural(n, "group", "groups");

/**
 * say returns a sentence about n things, or "" if there are none.
 * @type {(n: number, one: string, many: string) => string}
 */
export const say = (n, one, many) => (n ? `${plural(n, one, many)}.` : "");

/**
 * sayOf returns a sentence about the members or processes with these IDs, or "" if there are none.
 * @type {(ids: string[], one: string, many: string) => string}
 */
export const sayOf = (ids, one, many) =>
  (ids.length ? `${new Intl.ListFormat("en").format(ids)} ${ids.length === 1 ? one : many}.` : "");

/**
 * sayDown returns a sentence about the processes that are down, or "" if there are none. It names only a few.
 * @param {string[]} ids
 */
export const sayDown = ids => (ids.length > 3 ? `${number(ids.length)} processes are down.` : sayOf(ids, "is down", "are down"));

/**
 * join joins the sentences that are not empty.
 * @type {(...sentences: (string | false | undefined)[]) => string}
 */
export const join = (...sentences) => sentences.filter(Boolean).join(" ");

/** @type {(text: string) => string} */
export const sentence = text => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** @type {(voters: number) => number} */
export const majority = voters => Math.floor(voters / 2) + 1;

/**
 * headcount says how many voters run, and how many a group needs.
 * @param {number} up
 * @param {number} voters
 * @param {[string, string]} verb in the singular and the plural
 */
export function headcount(up, voters, [one, many] = ["runs", "run"]) {
  return `${up} of ${plural(voters, "voter", "voters")} ${up === 1 ? one : many}, ` +
    `and ${plural(majority(voters), "is", "are")} needed`;
}

/**
 * clock writes a time of the browser's clock, with the date unless it is today's.
 * @param {number} time as from Date.now
 */
export function clock(time) {
  const date = new Date(time);
  return date.toDateString() === new Date().toDateString() ? date.toLocaleTimeString() : date.toLocaleString();
}

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @type {(element: Element, text: string) => void} */
export function show(element, text) {
  if (element.textContent !== text) element.textContent = text; // or it would be read aloud again
}

/** @type {(tag: string, className: string, ...children: (Node | string)[]) => HTMLElement} */
export function make(tag, className, ...children) {
  const e = document.createElement(tag);
  e.className = className;
  e.append(...children);
  return e;
}

/** @type {(text: string, href: string) => HTMLElement} */
export const link = (text, href) => Object.assign(make("a", "", text), { href });

/**
 * showLink updates a link, and hides it if it has no address.
 * @type {(element: HTMLAnchorElement, href: string | undefined, text: string) => void}
 */
export function showLink(element, href, text) {
  element.hidden = !href;
  if (href && element.getAttribute("href") !== href) element.href = href;
  show(element, text);
}

/**
 * disable turns a button off or on. The attribute "disabled" would take the keyboard's focus away from the button.
 * @type {(button: HTMLElement, off: unknown) => void}
 */
export function disable(button, off) {
  button.ariaDisabled = String(Boolean(off));
}

/**
 * fill replaces only the nodes that differ, so that a link keeps the focus and gets its click.
 * @type {(parent: Node, children: any[]) => void}
 */
export function fill(parent, children) {
  while (parent.childNodes.length > children.length) parent.lastChild?.remove();
  children.forEach((child, i) => {
    const old = parent.childNodes[i];
    if (old instanceof HTMLDetailsElement && old.open) child.open = true; // details stay unfolded
    if (!old) parent.appendChild(child);
    else if (old.cloneNode().isEqualNode(child.cloneNode())) fill(old, [...child.childNodes]);
    else old.replaceWith(child);
  });
}

/** @type {(summary: string, ...details: (Node | string)[]) => HTMLElement} */
export const folded = (summary, ...details) => make("details", "", make("summary", "", summary), ...details);

// These patterns find the errors of a transport in the library's texts.
const transportErrors = [
  // A cluster's silent process.
  /\. The error is: (.*)/gs,
  // Each voter that a member without a leader can't reach.
  /(?<=can't be reached) \((.*?)\)(?=, \S+ at \S+ |; (?:\S+ at \S+ |\d+ of \d+ |this member |start one )|\. Calls wait|$)/gs,
  // Each seed that the autopilot can't reach.
  /; (\w*transport: [^;]*)/g,
];

/**
 * prose returns the element for a text of the library. A transport's own errors are long, so they are folded away behind
 * the word "unreachable".
 * @param {string} text
 * @param {(rest: string) => string} frame makes sentences of the text without those errors
 */
export function prose(text, frame) {
  const errors = transportErrors.flatMap(pattern => [...text.matchAll(pattern)].map(match => make("p", "", match[1])));
  const words = make("p", "", frame(transportErrors.reduce((rest, pattern) => rest.replace(pattern, ""), text)));
  return errors.length ? make("div", "", words, folded("Unreachable.", ...errors)) : words;
}

/**
 * finding returns the element for a problem or a warning.
 * @param {Finding} finding
 */
export function finding({ member, kind, text }) {
  const about = (/** @type {string} */ words) => (member ? `${member}: ${words}` : sentence(words));
  return kind === "unreachable" ? folded(about(kind), sentence(text)) : prose(text, about);
}
