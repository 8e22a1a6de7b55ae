// Logs the changes of a group. A change to or from an unknown state is no event.

import { named } from "./group.js";
import { $, clock, finding, make, number } from "./parts.js";

/** @typedef {import("./group.js").View} View */

/** @type {(text: Node | string, look?: string) => void} */
function note(text, look = "") {
  const time = Object.assign(make("time", "", clock(Date.now())), { dateTime: new Date().toISOString() });
  $("events").prepend(make("li", look, time, text)); // the newest first
  while ($("events").children.length > 100) $("events").lastChild.remove();
}

/**
 * How each member was down when its state was last known, or "" if it was up.
 * @type {Map<string, string>}
 */
const lastKnown = new Map();

/**
 * The outage of the page that was logged, and has not ended.
 * @type {{since: number, what: string} | undefined}
 */
let gap;

// The demo reports the longest pause of its last seconds, so two elections can share one pause.
let pauseIsDueAt = Infinity, notedPause = 0;

/**
 * noteOutage logs why the page has no status, unless that is logged already.
 * @param {number} since when the page got its last status
 * @param {string} what
 */
export function noteOutage(since, what) {
  if (gap?.what !== what) note(what, "down");
  gap = { since, what };
}

/** @param {View | undefined} view */
const composition = view => (view?.members ?? []).filter(m => m.kind !== "not a member" && m.kind !== "unknown")
  .map(m => (named(m, m.kind) === "voter" ? m.id : `${m.id} (${named(m, m.kind)})`)).join(", ");

/** @type {(m: import("./group.js").Member, old: import("./group.js").Member | undefined) => void} */
function noteMember(m, old) {
  if (m.state === "down" && m.why !== lastKnown.get(m.id)) note(`${m.id}: ${m.why}`, "down");
  if (m.state === "up" && lastKnown.get(m.id)) note(`${m.id} is back`);
  if (m.state !== "unknown") lastKnown.set(m.id, m.why);
  if (old?.snapshot && m.snapshot && m.snapshot > old.snapshot) note(`${m.id} has a snapshot up to entry ${number(m.snapshot)}`);
  for (const [kind, text] of m.findings) {
    if (old && m.follows && m.state !== "down" && !old.findings.has(kind)) note(finding({ member: m.id, kind, text }), "down");
  }
}

/** @type {(view: View, before: View | undefined) => void} */
export function noteChanges(view, before) {
  if (gap?.since) note(`The page had no status for ${number((Date.now() - gap.since) / 1000)} s`);
  gap = undefined;
  if (composition(view) && composition(view) !== composition(before)) note(`Members: ${composition(view)}`);
  for (const m of view.members) noteMember(m, before?.members.find(old => old.id === m.id));
  if (view.leader && (view.leader !== before?.leader || view.term !== before?.term)) {
    note(`${view.leader} leads in term ${view.term}`, "leader");
    if (before) pauseIsDueAt = Date.now() + 1000;
  } else if (!view.leader && before?.leader) {
    note("No leader", "down");
  }
  if (view.leader && view.load?.per_second > 0 && Date.now() >= pauseIsDueAt) {
    if (view.load.pause_ms !== notedPause) note(`For ${number(view.load.pause_ms)} ms no increment was acknowledged`);
    [pauseIsDueAt, notedPause] = [Infinity, view.load.pause_ms];
  }
}
