// Shows all groups of a Host: a square for each, and a table of some. It wakes none of them.

import { get, program, search } from "./api.js";
import { countVoters, understand } from "./group.js";
import { announce, introduce, keepAsking, whenOld } from "./knowledge.js";
import { directPage, directPageOfProcess, followLinks, noteSilent, otherProcesses, pageOfCluster, substitute } from "./links.js";
import { $, count, fill, finding, join, link, make, number, say, sayDown, show, showLink, size } from "./parts.js";
import { markListed, paleIfWorse, problemsOf, showRows, showTable } from "./table.js";
import { showUsage } from "./usage.js";

/**
 * address returns the URL of a group's page. While the page's server is down, that is on another process, if possible on a voter.
 * @param {string} group
 * @param {string[]} voters
 */
function address(group, voters = []) {
  const other = substitute(voters);
  return (other ? directPageOfProcess(other) : "") + search({ group });
}

/** @type {(group: string, voters?: string[]) => HTMLElement} */
const linkTo = (group, voters) => link(group, address(group, voters));

let host, groups = [];

/**
 * countVotersOfOne says how many voters run in one of the groups that have no leader, or returns "".
 * @param {{problems?: {kind: string, examples: string[]}[]}} health
 */
async function countVotersOfOne({ problems }) {
  const group = problems?.find(f => f.kind === "no-leader")?.examples[0];
  const status = group && await get("status", { group }).catch(() => undefined); // the group may be gone by now
  return status?.members.length ? `In ${group}, ${countVoters(understand(status, undefined, false).members)}.` : "";
}

/** A follower with one of these problems counts only as degraded, although writes on it may fail. */
const mayRefuseWrites = ["disk-full", "witness-full", "diverged"];

/**
 * judge says first whether the groups can write.
 * @param {{groups: Record<string, number>, can_commit: boolean, problems?: any[]}} health
 * @param {string} voters the result of countVotersOfOne
 * @returns {import("./knowledge.js").Verdict}
 */
function judge({ groups: states, can_commit: canCommit, problems }, voters) {
  if (host.fault) return { writes: "no", tab: "failed", headline: `No group can write here: this process has failed: ${host.fault}` };
  const all = Object.values(states).reduce((a, b) => a + b), writable = states.ok + states.degraded;
  if (all === 0) return { writes: "unknown", headline: "This process has no groups." };
  const silent = problems?.filter(f => f.kind === "silent" && f.member).map(f => f.member);
  const down = sayDown([...new Set(silent)].sort());
  const troubles = join(say(states.unstarted, "is not started", "are not started"),
    say(states.degraded, "is degraded", "are degraded"),
    say(states.removed, "has removed this member", "have removed this member"),
    say(states.unconfirmed, "was not seen to work yet", "were not seen to work yet"), down);
  if (states.unavailable) {
    return { writes: "no", tab: "can't write", headline: join(`${number(states.unavailable)} of ${count(all)} can't write here.`, voters, troubles) };
  }
  const own = problems?.find(f => f.member === host.id && mayRefuseWrites.includes(f.kind));
  if (own) {
    return { writes: "unknown", tab: "degraded",
      headline: join(`Writes may fail here: ${host.id} has the problem ${own.kind} in ${count(own.groups)}.`, troubles) };
  }
  if (writable < all) {
    return { writes: "unknown", tab: "degraded", headline: join(`${number(writable)} of ${count(all)} can write here.`, troubles) };
  }
  if (!canCommit) return { writes: "unknown", tab: "unknown", headline: join("It is not known yet whether all groups can write.", troubles) };
  return { writes: "yes", tab: troubles && "degraded", headline: join(`Every group can write, as far as ${host.id} can tell.`,
    troubles || `${count(all)}, no problems. ${host.id} leads ${number(host.groups.leading)}.`) };
}

// The map. A group has the first look that fits. Those with a problem are drawn larger, so that one
// in ten thousand stands out, also without colors.

const looks = [
  { text: "unavailable", color: "down", large: true, fits: g => g.state === "unavailable" },
  { text: "not started", color: "text", large: true, fits: g => g.state === "unstarted" },
  { text: "degraded", color: "candidate", large: true,
    fits: g => g.state !== "ok" && g.state !== "unconfirmed" },
  { text: "not seen to work yet", color: "soft", fits: g => g.state === "unconfirmed" },
  { text: "sleeping", color: "unknown", fits: g => g.sleeping },
  { text: "awake, led here", color: "leader", fits: g => g.leader === host.id },
  { text: "awake, led elsewhere", color: "follower", fits: () => true },
];
const mapHeight = 300; // px, about
let side = 1, columns = 1;

function drawMap() {
  const c = $("map"), scale = devicePixelRatio, width = c.clientWidth;
  side = Math.max(2, Math.min(32, Math.round(Math.sqrt(width * mapHeight / groups.length))));
  columns = Math.floor(width / side);
  const height = Math.ceil(groups.length / columns) * side;
  c.style.height = `${height}px`;
  c.width = width * scale;
  c.height = height * scale;
  const pen = c.getContext("2d"), style = getComputedStyle(c), gap = Math.round(side / 8);
  pen.scale(scale, scale);
  const places = Map.groupBy(groups.keys(), i => looks.find(look => look.fits(groups[i])));
  const shown = looks.filter(look => places.has(look)).reverse(); // the worst on top
  for (const look of shown) {
    const grow = look.large && places.get(look).length < 100 ? 2 : 0, size = side - gap + 2 * grow;
    const edge = Math.max(1, Math.floor(gap / 2));
    pen.fillStyle = style.getPropertyValue(`--${look.color}`);
    for (const i of places.get(look)) {
      const x = i % columns * side - grow, y = Math.floor(i / columns) * side - grow;
      // A larger square would touch its neighbors, so clear an edge around it.
      if (grow) pen.clearRect(x - edge, y - edge, size + 2 * edge, size + 2 * edge);
      pen.fillRect(x, y, size, size);
    }
  }
  fill($("legend"), shown.map(look => {
    const item = make("li", "", `${number(places.get(look).length)} ${look.text}`);
    item.style.setProperty("--square", `var(--${look.color})`);
    return item;
  }));
}

function groupAt({ offsetX, offsetY }) {
  const column = Math.floor(offsetX / side);
  return column < columns ? groups[Math.floor(offsetY / side) * columns + column] : undefined;
}

const state = g => g.state + (g.sleeping ? ", sleeping" : "");
const hint = $("pointed").textContent;

$("map").onpointermove = e => {
  const g = groupAt(e);
  $("map").className = g ? "pointing" : "";
  show($("pointed"), g ? `${g.group}: ${state(g)}, ${g.leader ?? "nobody"} leads` : hint);
};
$("map").onpointerleave = () => show($("pointed"), hint);
$("map").onclick = e => groupAt(e) && location.assign(address(groupAt(e).group));
addEventListener("resize", drawMap);

// Beside the map.

function showLeaders() {
  const led = Map.groupBy(groups, g => g.leader ?? "");
  fill($("leaders"), [...led.keys()].sort().map(id => {
    const n = led.get(id).length, bar = make("div", "");
    bar.style.width = `${Math.max(1, 100 * n / groups.length)}%`;
    return make("li", id === host.id ? "leader" : id ? "" : "down",
      make("p", "", id || "none known", make("b", "", number(n))), make("div", "log", bar));
  }));
}

function showFindings({ problems = [], warnings = [] }) {
  const item = look => f => make("li", look, make("b", "", count(f.groups)),
    finding(f), ...f.examples.map(group => linkTo(group)));
  const all = [...problems.map(item("down")), ...warnings.map(item(""))];
  fill($("events"), all.length ? all : [make("li", "facts",
    "None. Only the leader of a group knows how its other members are.")]);
}

// The table.

/** @param {any} g */
const cells = g => [
  linkTo(g.group, g.voters), state(g), g.leader ?? "-", String(g.term ?? "-"), number(g.applied ?? 0),
  g.snapshot_bytes ? size(g.snapshot_bytes) : "-", g.voters?.join(", ") ?? "-", problemsOf(g),
];

/** @param {string} prefix */
function nothing(prefix) {
  const hint = `${host.id} has no such group, but other processes may have it. `;
  if (program.clusterPage) return [hint, link("Search the whole cluster", pageOfCluster() + search({ prefix }))];
  const others = otherProcesses(id => directPage(id) + search({ prefix }));
  return others.length ? [hint, "Search on ", ...others] : [hint, "Look at their pages, or use raftctl groups."];
}

async function allGroups(after) {
  const list = await get("groups", { brief: true, limit: 100_000, after });
  return list.next ? list.groups.concat(await allGroups(list.next)) : list.groups;
}

function showWaysOut() {
  showLink($("to-cluster"), pageOfCluster(), "The whole cluster");
  followLinks(id => directPageOfProcess(id) + location.search);
}

whenOld(() => {
  showWaysOut();
  if (host) showFindings(host.health);
  showRows();
});

await keepAsking(async () => {
  host = await get("status");
  noteSilent((host.health.problems ?? []).filter(f => f.kind === "silent" || f.kind === "unreachable").map(f => f.member));
  introduce({ title: `Raft groups of ${host.id}${host.cluster ? `, cluster ${host.cluster}` : ""}`, source: host.id });
  announce(judge(host.health, await countVotersOfOne(host.health)));
  $("groups").hidden = $("beside").hidden = false;
  showWaysOut();
  showUsage(host);
  showFindings(host.health);
  paleIfWorse(host.health.groups);
});

keepAsking(async () => {
  const states = host.health.groups;
  [groups] = await Promise.all([allGroups(), showTable({ path: "groups", states: Object.keys(states), cells, nothing })]);
  drawMap();
  showLeaders();
  markListed(states);
}, { slow: true });
