// Shows a group, and asks for its status a few times a second.

import { NoAnswer, get } from "./api.js";
import { record, recordGap } from "./charts.js";
import { noteChanges, noteOutage } from "./events.js";
import { forget, judge, understand } from "./group.js";
import { announce, introduce, keepAsking, whenOld } from "./knowledge.js";
import { noteSilent } from "./links.js";
import { showFindings, showMembers } from "./members.js";
import { $, fill, number, prose, show, showLink } from "./parts.js";
import { hosted, pageOf, showWaysOut, urlLabel } from "./places.js";
import { showUsage } from "./usage.js";

/** @typedef {import("./group.js").View} View */

// The page times no reads of a Host's group, because they would wake the group, and keep it awake.
const timesReads = hosted === null;

/**
 * showLoad shows what the clients of the demo saw.
 * @param {any} load
 * @param {boolean} writes the group can write
 */
function showLoad(load, writes) {
  $("check").hidden = $("new").hidden = !load;
  $("add").hidden = Boolean(load);
  if (!load) return;
  const [look, verdict] = load.lost > 0 || load.twice > 0 ? ["wrong", "The counter is wrong."]
    : writes && load.per_second > 0 ? ["", "Every acknowledged increment was counted exactly once."]
    : ["waiting", "The clients wait. No increment was lost or applied twice."];
  $("check").className = look;
  show($("verdict"), verdict);
  show($("acknowledged"), number(load.acknowledged));
  show($("lost"), number(load.lost));
  show($("twice"), number(load.twice));
  show($("rate-name"), "Increments acknowledged per second");
  show($("delay-name"), "Time of an increment: median, and slowest");
}

/**
 * showNotes shows the lines below the headline.
 * @param {View} view
 */
function showNotes(view) {
  const leader = view.self && !view.health ? view.members.find(m => m.id === view.leader) : undefined;
  const page = leader && pageOf(leader);
  showLink($("to-leader"), page, `Open the page of the leader, ${view.leader}`);
  $("no-link").hidden = !leader || Boolean(page);
  show($("no-link"), `This page can link to that of ${view.leader} once ${view.leader} has a URL in its label ${urlLabel}.`);
  showFindings($("findings"), view.findings);
  $("autopilot").hidden = !view.autopilot;
  fill($("autopilot"), [prose(view.autopilot ?? "", doing => `Autopilot: ${doing}.`)]);
}

/** @type {View | undefined} */
let last;

whenOld(({ since, error }, what) => {
  showWaysOut("");
  if (error) noteOutage(since, what);
  if (!last) return;
  const view = forget(last, error instanceof NoAnswer);
  showNotes(view);
  showMembers(view, 0, true);
  recordGap(view);
});

keepAsking(async () => {
  const body = await get("status", { group: hosted, read: timesReads });
  const view = understand(body, last, timesReads), verdict = judge(view);
  const title = view.load ? "A replicated counter" : `Raft group ${view.group ?? ""}${view.sleeping ? ", sleeping" : ""}`;
  introduce({ title, source: view.self || "The page's server" });
  announce(verdict);
  $("group").hidden = false;
  $("delays").parentElement.hidden = !timesReads || view.members.some(m => m.id === view.self && m.witness);
  noteSilent(view.members.filter(m => m.state === "down").map(m => m.id));
  showWaysOut(view.self);
  showNotes(view);
  showLoad(view.load, verdict.writes === "yes");
  showMembers(view, record(view), false);
  noteChanges(view, last);
  if (!body.reports && !body.starting) showUsage(body);
  last = view;
}, { pause: 200 });
