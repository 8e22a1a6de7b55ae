// Shows a card for each member of a group.

import { buttons, onPress } from "./actions.js";
import { lookOf, named } from "./group.js";
import { $, disable, fill, finding, make, number, show, showLink, size } from "./parts.js";
import { pageOf, urlLabel } from "./places.js";

/** @typedef {import("./group.js").Member} Member */
/** @typedef {import("./group.js").View} View */

/** @type {Map<string, ReturnType<typeof addCard>>} */
const cards = new Map();

/** @param {Member} member */
function addCard(member) {
  const card = {
    member, moved: 0, element: make("li", "member"), role: make("span", "role"), term: make("span", "term"),
    bar: make("div", ""), facts: make("p", "facts"), problems: make("div", "problems"),
    link: /** @type {HTMLAnchorElement} */ (make("a", "page")), buttons: buttons.map(() => make("button", "")),
  };
  buttons.forEach((b, i) => onPress(card.buttons[i], () => b.press(card.member)));
  card.element.append(make("h3", "", member.id, card.role, card.term), make("div", "log", card.bar), card.facts,
    make("div", "buttons", ...card.buttons), card.link, card.problems); // a problem that appears must not move the buttons
  $("members").append(card.element);
  return card;
}

/** @type {(element: Element, findings: Map<string, string>) => void} */
export const showFindings = (element, findings) => fill(element, [...findings].map(([kind, text]) => finding({ kind, text })));

/** @param {Member} m */
function label(m) {
  if (m.state === "down") return m.why;
  if (m.kind === "not a member" || m.kind === "unknown") return m.kind;
  if (m.state === "unknown") return `${named(m, m.kind)} · unknown`;
  const role = m.role.includes("candidate") ? "asks for votes" : named(m, m.role);
  return m.findings.has("slow") ? `${role} · slow` : role;
}

/**
 * described returns the version and the labels of a member.
 * @param {Member["description"]} description
 */
function described({ version, labels = {} } = {}) {
  return [version && `version ${version}`,
    ...Object.entries(labels).filter(([name]) => name !== urlLabel).map(([name, value]) => `${name}=${value}`)];
}

/**
 * kept says what a witness keeps. A huge limit stands for none.
 * @param {{bytes: number, limit: number}} log
 */
function kept({ bytes, limit }) {
  return `keeps ${number(bytes / 2 ** 20)}${limit < 2 ** 62 ? ` of ${number(limit / 2 ** 20)}` : ""} MiB for full voters`;
}

/** @type {(m: Member, view: View, window: number) => string} */
function logOf({ durable }, view, window) {
  if (durable === 0) return "Its log is empty.";
  if (!durable) return `${view.health ? "The leader does not know" : "Only the leader knows"} how far its log is.`;
  const behind = view.newest - durable;
  return `log up to ${number(durable)}${behind > window / 20 ? `, ${number(behind)} behind` : ""}`;
}

/** @type {(m: Member, view: View, window: number, old: boolean) => void} */
function showMember(m, view, window, old) {
  const card = cards.get(m.id) ?? addCard(m);
  cards.set(m.id, card);
  card.moved += Math.max(0, (m.durable ?? 0) - (card.member.durable ?? Infinity)) / window * 80;
  card.member = m;
  card.element.className = `member ${lookOf(m)}`;
  card.element.classList.toggle("slow", m.findings.has("slow"));
  card.element.classList.toggle("troubled", m.troubled && m.state === "up");
  card.element.title = m.addr ?? "";
  show(card.role, label(m));
  show(card.term, m.term ? `term ${m.term}` : "");
  card.bar.style.width = `${m.durable ? Math.max(2, 100 * (1 - (view.newest - m.durable) / window)) : 0}%`;
  card.bar.style.backgroundPositionX = `${-card.moved}px`; // the log moves while it grows
  show(card.facts, [...described(m.description), logOf(m, view, window), m.total !== undefined && `counter ${number(m.total)}`,
    m.keeps && kept(m.keeps), m.store && `${size(m.store.bytes)} on disk`].filter(Boolean).join(" · "));
  showLink(card.link, m.id === view.self ? "" : pageOf(m), `Open the page of ${m.id}`);
  showFindings(card.problems, m.findings);
  buttons.forEach((b, i) => {
    const e = card.buttons[i], text = b.text(m) ?? "";
    e.hidden = !text;
    disable(e, old || b.off?.(m, view.members));
    show(e, text);
    if (e.ariaLabel !== `${text} ${m.id}`) e.ariaLabel = `${text} ${m.id}`;
  });
}

/**
 * showMembers shows the cards of a view.
 * @param {View} view
 * @param {number} rate entries per second
 * @param {boolean} old the view is old. The buttons are then off, because a paused process would act on them later
 */
export function showMembers(view, rate, old) {
  const lag = Math.max(0, ...view.members.map(m => (m.durable ? view.newest - m.durable : 0)));
  const window = Math.max(100, rate, lag * 1.3); // the bar of a log shows that many entries
  for (const m of view.members) showMember(m, view, window, old);
  for (const [id, { element }] of cards) {
    if (view.members.some(m => m.id === id)) continue;
    if (element.contains(document.activeElement)) $("members-title").focus();
    element.remove();
    cards.delete(id);
  }
  disable($("new"), old);
  disable($("add-button"), old);
}
