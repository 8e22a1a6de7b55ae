// Shows a cluster: its verdict, its processes by zone, its moves, and a table of some groups. What
// it loads does not grow with the number of groups, and it wakes none of them.

import { $, count, fill, finding, get, keepShowing, make, named, number, show, showFailure, size } from "./parts.js";
import { showUsage } from "./usage.js";

const link = (text, href) => Object.assign(make("a", "", text), { href });
const pageOf = id => `./~${encodeURIComponent(id)}/`;
const plural = (n, one, many) => `${number(n)} ${n === 1 ? one : many}`;

function summary({ health, directory, processes }) {
  const states = health.groups, all = Object.values(states).reduce((a, b) => a + b);
  if (health.ok) {
    return `${count(all)} on ${plural(processes.length, "process", "processes")}, no problems.`;
  }
  const say = (n, one, many) => (n ? `${plural(n, one, many)}. ` : "");
  const down = processes.filter(p => p.state !== "up").length;
  const troubles = (directory.quorum ? "" : "The directory has no quorum. ") +
    say(down, "process is down", "processes are down") +
    say(states.unavailable, "group takes no commands", "groups take no commands") +
    say(states.degraded, "group is degraded", "groups are degraded");
  return troubles || `${plural(health.problems.length, "problem", "problems")}.`;
}

// Zones and processes.

function card(p, { directory, health }, most) {
  const up = p.state === "up", bar = make("div", "");
  bar.style.width = `${100 * p.replicas / most}%`;
  const state = p.state + (p.retired ? ", retired" : p.drained ? ", drained" : p.no_leaders ? ", no leaders" : "");
  const stored = p.missing ? `${number(p.replicas - p.missing)} of ` : "";
  const facts = make("p", "facts", make("b", "", stored + number(p.replicas)),
    p.replicas === 1 ? " replica, leads " : " replicas, leads ", make("b", "", number(p.leaders)));
  const place = make("p", "facts", p.addr);
  if (directory.voters?.includes(p.id)) {
    const role = p.id === directory.leader ? "directory leader" : "directory voter";
    place.append(", ", up ? link(role, `${pageOf(p.id)}directory/`) : role);
  }
  const own = up ? (health.problems ?? []).filter(f => f.member === p.id && f.kind !== "unconfirmed") : [];
  const troubles = own.length ? [make("p", "facts", make("b", "", [...new Set(own.map(f => f.kind))].join(", ")))] : [];
  return make("div", `member ${!up ? "down" : own.length ? "candidate" : p.drained ? "unknown" : ""}`,
    make("h4", "", up ? link(p.id, pageOf(p.id)) : p.id, make("span", "role", state)),
    make("div", "log", bar), facts, place, ...troubles);
}

function showZones(cluster) {
  const most = Math.max(1, ...cluster.processes.map(p => p.replicas));
  const zones = [...Map.groupBy(cluster.processes, p => p.zone ?? "")];
  // A process without a zone is a zone of its own.
  fill($("zones"), zones.flatMap(([zone, processes]) => (zone
    ? make("div", "zone", make("h3", "", zone), ...processes.map(p => card(p, cluster, most)))
    : processes.map(p => make("div", "zone", make("h3", "", "no zone"), card(p, cluster, most))))));
}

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

const pageRows = 25;
const filter = $("filter").elements;
let pages = [], next, asked = 0; // pages: the last group of each page before this one

function nameOf(g) {
  const at = g.leader ?? g.replicas?.[0];
  if (!at || g.state === "creating" || g.state === "deleting") return g.name;
  return link(g.name, `${pageOf(at)}?${new URLSearchParams({ group: g.group })}`);
}

async function showTable() {
  const mine = ++asked;
  const list = await get("cluster/groups", {
    prefix: filter.prefix.value.trim(), state: filter.state.value, after: pages.at(-1),
    limit: pageRows,
  });
  if (mine !== asked) return; // the filter has changed meanwhile
  next = list.next;
  $("next").disabled = !next;
  $("previous").disabled = pages.length === 0;
  show($("matches"), count(list.total));
  fill($("rows"), list.groups.map(g => make("tr", "", ...[
    nameOf(g), g.state + (g.sleeping ? ", sleeping" : ""), g.leader ?? "-", number(g.applied ?? 0),
    g.snapshot_bytes ? size(g.snapshot_bytes) : "-", g.voters?.join(", ") ?? "-",
    g.problems?.map(f => `${f.member ?? ""} ${f.kind}`).join(", ") ?? "",
  ].map(cell => make("td", "", cell)))));
}

function turnTo(before) {
  pages = before;
  next = undefined;
  showTable().catch(showFailure);
}
$("filter").oninput = () => turnTo([]);
$("filter").onsubmit = e => e.preventDefault();
$("next").onclick = () => next && turnTo([...pages, next]);
$("previous").onclick = () => turnTo(pages.slice(0, -1));
$("events").onclick = ({ target }) => {
  if (target.tagName !== "BUTTON") return;
  [filter.prefix.value, filter.state.value] = [target.textContent, ""];
  filter.prefix.focus();
  turnTo([]);
};

keepShowing(async () => {
  const cluster = await get("cluster");
  document.title = named(`Raft cluster${cluster.cluster ? ` ${cluster.cluster}` : ""}`);
  show($("title"), `${document.title}, as ${cluster.id} sees it`);
  show($("summary"), summary(cluster));
  if (filter.state.length === 1) {
    filter.state.append(...Object.keys(cluster.health.groups).map(name => new Option(name)));
  }
  showZones(cluster);
  showShares(cluster.health.groups);
  showMoves(cluster.repair);
  showFindings(cluster.health);
  await Promise.all([showTable(), get("status").then(showUsage)]);
});
