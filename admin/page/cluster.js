// Shows a cluster: its verdict, its processes by zone, its moves, and a table of some groups. What
// it loads does not grow with the number of groups, and it wakes none of them.

import { get, search } from "./api.js";
import { announce, introduce, keepAsking, whenOld } from "./knowledge.js";
import { directPage, followLinks, pageOfProcess } from "./links.js";
import { dismiss, gone, observe, traceOf } from "./losses.js";
import { $, count, fill, finding, headcount, join, link, make, number, plural, say, sayDown, sayOf, show, size } from "./parts.js";
import { findGroup, markListed, paleIfWorse, problemsOf, showRows, showTable } from "./table.js";
import { showUsage } from "./usage.js";

/**
 * The last answer to /cluster.
 * @type {any}
 */
let cluster;

/** @param {string} id */
const isUp = id => cluster.processes.some((/** @type {any} */ p) => p.id === id && p.state === "up");

let isOld = false;

/**
 * isLinked reports whether a process is worth a link. While the data is old, that excludes the process that has served it.
 * @param {string} id
 */
const isLinked = id => isUp(id) && !(isOld && id === cluster.id);

/** @param {string[]} voters */
const running = voters => headcount(voters.filter(isUp).length, voters.length);

/**
 * judge says first whether the groups can write.
 * @returns {import("./knowledge.js").Verdict}
 */
function judge() {
  const { health, directory, processes } = cluster;
  /** @type {Record<string, number>} */
  const states = health.groups;
  const all = Object.values(states).reduce((a, b) => a + b), writable = states.ok + states.degraded;
  const troubles = join(
    !directory.quorum && `The directory has no quorum${directory.voters ? `: ${running(directory.voters)}` : ""}.`,
    sayDown(processes.filter((/** @type {any} */ p) => p.state !== "up").map((/** @type {any} */ p) => p.id)),
    say(states.degraded, "group is degraded", "groups are degraded"),
    say(states.unconfirmed, "group was not seen to work yet", "groups were not seen to work yet"),
  ) || say(health.problems?.length, "problem", "problems");
  const rest = join(troubles || `${count(all)} on ${plural(processes.length, "process", "processes")}, no problems.`,
    sayOf(gone().filter(p => !p.drained).map(p => p.id), "has died, and was replaced", "have died, and were replaced"));
  const tab = troubles && "degraded";
  if (states.unavailable) {
    return { writes: "no", tab: "can't write", headline: join(`${number(states.unavailable)} of ${count(all)} can't write.`, rest) };
  }
  if (all === 0) return { writes: "unknown", tab, headline: rest };
  if (writable < all) {
    return { writes: "unknown", tab, headline: join(`${number(writable)} of ${count(all)} can write.`,
      say(states.creating, "is being created", "are being created"), say(states.deleting, "is being deleted", "are being deleted"),
      say(states.unlisted, "is unlisted", "are unlisted"), rest) };
  }
  return { writes: "yes", tab, headline: join("Every group can write.", rest) };
}

// Zones and processes.

/**
 * @param {any} p a process that the cluster lists
 * @param {number} most the most replicas that any process has
 * @param {boolean} old the page's data is old
 */
function card(p, most, old) {
  const { directory, health } = cluster, up = p.state === "up", bar = make("div", "");
  bar.style.width = `${100 * p.replicas / most}%`;
  const state = (old ? "unknown" : p.state) + (p.retired ? ", retired" : p.drained ? ", drained" : p.no_leaders ? ", no leaders" : "");
  const stored = p.missing ? `${number(p.replicas - p.missing)} of ` : "";
  const facts = make("p", "facts", make("b", "", stored + number(p.replicas)),
    p.replicas === 1 ? " replica, leads " : " replicas, leads ", make("b", "", number(p.leaders)));
  const place = make("p", "facts", p.addr);
  if (directory.voters?.includes(p.id)) {
    const role = p.id === directory.leader ? "directory leader" : "directory voter";
    place.append(", ", isLinked(p.id) ? link(role, `${pageOfProcess(p.id)}directory/`) : role);
  }
  const own = up ? (health.problems ?? []).filter(f => f.member === p.id && f.kind !== "unconfirmed") : [];
  const troubles = own.length ? [make("p", "facts", make("b", "", [...new Set(own.map(f => f.kind))].join(", ")))] : [];
  const trace = traceOf(p.id) ? [make("p", "facts", traceOf(p.id))] : [];
  return make("div", `member ${old ? "unknown" : !up ? "down" : own.length ? "candidate" : p.drained ? "drained" : ""}`,
    make("h4", "", isLinked(p.id) ? link(p.id, pageOfProcess(p.id)) : p.id, make("span", "role", state)),
    make("div", "log", bar), facts, place, ...troubles, ...trace);
}

/** @param {{id: string, addr: string}} p a process that the cluster no longer lists */
function cardOfGone({ id, addr }) {
  return make("div", "member gone", make("h4", "", id, make("span", "role", "gone")), make("p", "facts", addr),
    make("p", "facts", traceOf(id)), Object.assign(make("button", "", "Dismiss"), { value: id, ariaLabel: `Dismiss ${id}` }));
}

function showZones() {
  const most = Math.max(1, ...cluster.processes.map(p => p.replicas));
  const cardOf = (/** @type {any} */ p) => (p.state === "gone" ? cardOfGone(p) : card(p, most, isOld));
  const zones = [...Map.groupBy([...cluster.processes, ...gone()], p => p.zone ?? "")];
  // A process without a zone is a zone of its own.
  fill($("zones"), zones.flatMap(([zone, processes]) => (zone
    ? make("div", "zone", make("h3", "", zone), ...processes.map(cardOf))
    : processes.map(p => make("div", "zone", make("h3", "", "no zone"), cardOf(p))))));
}

$("zones").onclick = ({ target }) => {
  if (target.tagName !== "BUTTON") return;
  dismiss(target.value);
  $("zones-title").focus();
  showZones();
  announce(judge());
};

// Beside them.

const shownMoves = 12;

function showMoves({ paused, waiting, moves, pending }) {
  const amount = moves.length + pending ? `${moves.length} under way, ${number(pending)} planned. ` : "";
  const hold = paused ? "Paused." : waiting ? `Waiting: ${waiting}` : "";
  show($("repair"), amount + hold || "None.");
  fill($("moves"), moves.slice(0, shownMoves).map(m => make("li", "",
    make("p", "", make("b", "", m.name),
      `: ${m.kind}${m.from ? ` from ${m.from}` : ""}${m.to ? ` to ${m.to}` : ""}`),
    make("p", "facts", m.phase ?? ""))));
}

function showFindings({ problems = [], warnings = [] }) {
  const item = look => f => make("li", look, make("b", "", f.groups ? count(f.groups) : ""),
    finding(f), ...(f.examples ?? []).map(name => make("button", "", name)));
  const all = [...problems.map(item("down")), ...warnings.map(item(""))];
  fill($("events"), all.length ? all : [make("li", "facts", "None.")]);
}

// Groups. The bar gives every state some room, so that one group in ten thousand is seen.

const colors = {
  unavailable: "down", degraded: "candidate", unlisted: "text", unconfirmed: "unknown",
  creating: "leader", deleting: "unknown", ok: "follower",
};

function showShares(states) {
  const shown = Object.keys({ ...colors, ...states }).filter(state => states[state]);
  const colored = (element, state) => {
    element.style.setProperty("--square", `var(--${colors[state] ?? "unknown"})`);
    return element;
  };
  fill($("legend"), shown.map(s => colored(make("li", "", `${number(states[s])} ${s}`), s)));
  fill($("shares"), shown.map(state => {
    const share = colored(make("div", ""), state);
    share.style.flexGrow = states[state];
    return share;
  }));
}

/** @param {any} g */
function nameOf(g) {
  const at = [g.leader, ...g.replicas ?? []].find(isLinked);
  if (!at || g.state === "creating" || g.state === "deleting") return g.name;
  return link(g.name, pageOfProcess(at) + search({ group: g.group }));
}

/** @param {any} g */
const cells = g => [
  nameOf(g), g.state + (g.sleeping ? ", sleeping" : ""), g.leader ?? "-", number(g.applied ?? 0),
  g.snapshot_bytes ? size(g.snapshot_bytes) : "-", g.voters?.join(", ") ?? "-",
  (g.state === "unavailable" && g.voters ? `${running(g.voters)}: ` : "") + problemsOf(g),
];

const nothing = () => ["The cluster has no such group. Names are case-sensitive."];

$("events").onclick = ({ target }) => {
  if (target.tagName === "BUTTON") findGroup(target.textContent);
};

whenOld(() => {
  isOld = true;
  if (cluster) showZones();
  showRows();
});

followLinks(id => directPage(id) + location.search);

// The answer to /cluster waits for the other processes. So the cheaper /status shows whether this process is up.
await keepAsking(async () => {
  const status = await get("status");
  introduce({ title: `Raft cluster${status.cluster ? ` ${status.cluster}` : ""}, as ${status.id} sees it`, source: status.id });
  showUsage(status);
});

keepAsking(async () => {
  cluster = await get("cluster");
  isOld = false;
  observe(cluster);
  announce(judge());
  $("groups").hidden = $("beside").hidden = false;
  showZones();
  showShares(cluster.health.groups);
  showMoves(cluster.repair);
  showFindings(cluster.health);
  paleIfWorse(cluster.health.groups);
  await showTable({ path: "cluster/groups", states: Object.keys(cluster.health.groups), cells, nothing });
  markListed(cluster.health.groups);
}, { slow: true });
