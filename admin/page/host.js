// Shows all groups of a Host: a square for each, and a table of some. It wakes none of them.

import { $, count, fill, finding, get, keepShowing, make, named, number, show, showFailure, size } from "./parts.js";
import { showUsage } from "./usage.js";

const address = group => `?${new URLSearchParams({ group })}`;
const link = group => Object.assign(make("a", "", group), { href: address(group) });

let host, groups = [];

function summary({ groups: states, can_commit: canCommit }) {
  if (host.fault) return `This process has failed: ${host.fault}`;
  const all = Object.values(states).reduce((a, b) => a + b);
  if (all === 0) return "This process has no groups.";
  const say = (n, one, many) => (n ? `${count(n)} ${n === 1 ? one : many}. ` : "");
  const troubles = say(states.unavailable, "takes no commands here", "take no commands here") +
    say(states.unstarted, "is not started", "are not started") +
    say(states.degraded, "is degraded", "are degraded") +
    say(states.removed, "has removed this member", "have removed this member");
  if (troubles) return `${troubles}${number(states.ok)} of ${number(all)} are fine.`;
  if (!canCommit || states.unconfirmed) return "Not all members were seen to work yet.";
  return `${count(all)}, no problems. ${host.id} leads ${number(host.groups.leading)}.`;
}

// The map. A group has the first look that fits. Those with a problem are drawn larger, so that one
// in ten thousand stands out, also without colors.

const looks = [
  { text: "unavailable", color: "down", large: true, fits: g => g.state === "unavailable" },
  { text: "not started", color: "text", large: true, fits: g => g.state === "unstarted" },
  { text: "degraded", color: "candidate", large: true,
    fits: g => g.state !== "ok" && g.state !== "unconfirmed" },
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
    pen.fillStyle = style.getPropertyValue(`--${look.color}`);
    for (const i of places.get(look)) {
      pen.fillRect(i % columns * side - grow, Math.floor(i / columns) * side - grow, size, size);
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
    finding(f), ...f.examples.map(link));
  const all = [...problems.map(item("down")), ...warnings.map(item(""))];
  fill($("events"), all.length ? all : [make("li", "facts",
    "None. Only the leader of a group knows how its other members are.")]);
}

// The table.

const pageRows = 25;
const filter = $("filter").elements;
let pages = [], next, asked = 0; // pages: the last group of each page before this one

async function showTable() {
  const mine = ++asked;
  const list = await get("groups", {
    prefix: filter.prefix.value.trim(), state: filter.state.value, after: pages.at(-1),
    limit: pageRows,
  });
  if (mine !== asked) return; // the filter has changed meanwhile
  next = list.next;
  $("next").disabled = !next;
  $("previous").disabled = pages.length === 0;
  show($("matches"), count(list.total));
  fill($("rows"), list.groups.map(g => make("tr", "", ...[
    link(g.group), state(g), g.leader ?? "-", g.term ?? "-", number(g.applied ?? 0),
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

async function allGroups(after) {
  const list = await get("groups", { brief: true, limit: 100_000, after });
  return list.next ? list.groups.concat(await allGroups(list.next)) : list.groups;
}

async function update() {
  [host, groups] = await Promise.all([get("status"), allGroups(), showTable()]);
  document.title = named(`Raft groups of ${host.id}${host.cluster ? `, cluster ${host.cluster}` : ""}`);
  show($("title"), document.title);
  show($("summary"), summary(host.health));
  if (filter.state.length === 1) {
    filter.state.append(...Object.keys(host.health.groups).map(name => new Option(name)));
  }
  drawMap();
  showLeaders();
  showUsage(host);
  showFindings(host.health);
}

keepShowing(update);
