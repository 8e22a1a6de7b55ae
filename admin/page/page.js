// Shows a group, and asks for its status a few times a second. A member answers with what it knows.
// A program that watches all members answers with {reports: [the status of each], ...}: then it may
// add processes, which can be killed, and load, which is what its clients saw.

import { $, fill, finding, make, number, show, size } from "./parts.js";
import { showUsage } from "./usage.js";

const minute = 60_000;

// One of the groups of a Host is named in the URL. The page does not time reads then: they would
// wake the group, and keep it awake.
const hosted = new URLSearchParams(location.search).get("group");
const query = hosted ? `?${new URLSearchParams({ group: hosted })}` : "";
$("all").hidden = !hosted;
$("delays").parentElement.hidden = Boolean(hosted);

// A browser refuses to fetch a relative URL if that of the page has a user name and a password.
const beside = path => new URL(path, location.origin + location.pathname);

// millis reads a duration as Go writes it, such as 1m2.5s.
function millis(text = "") {
  const units = { h: 3600e3, m: 60e3, s: 1e3, ms: 1, "µs": 1e-3, ns: 1e-6 };
  let sum = 0;
  for (const [, n, unit] of text.matchAll(/([\d.]+)(ms|µs|ns|h|m|s)/g)) sum += n * units[unit];
  return sum;
}

// about returns the texts that verdicts have about a member, by their kinds. Without an id it
// returns those about the whole group.
function about(id, ...verdicts) {
  const all = verdicts.flatMap(v => [...(v?.problems ?? []), ...(v?.warnings ?? [])]);
  return new Map(all.filter(f => f.member === id).map(f => [f.kind, f.text]));
}

const showFindings = (element, findings) => fill(element, [...findings].map(([kind, text]) => finding({ kind, text })));

// The label with the URL of a member's own page, see admin.URLLabel.
const urlLabel = "admin-url";

// pageOf returns the address of a member's page, or "". Members choose their labels, so one may
// hold anything, such as a script.
function pageOf(description) {
  try {
    const { protocol, origin, pathname } = new URL(description?.labels?.[urlLabel]);
    return /^https?:$/.test(protocol) ? `${origin}${pathname.replace(/\/*$/, "/")}${query}` : "";
  } catch {
    return "";
  }
}

function link(element, href, text) {
  element.hidden = !href;
  if (href && element.getAttribute("href") !== href) element.href = href;
  show(element, text);
}

// named returns what to call a member that has a role. A witness is usually a voter that follows.
const named = (m, role) =>
  (!m.witness ? role : /^(voter|follower)$/.test(role) ? "witness" : `witness, ${role}`);

// understand makes one picture of the group from all reports.
function understand(body) {
  const reports = body.reports ?? [body];
  const newest = (a, b) => (b.term > a.term || (b.term === a.term && b.id === b.leader) ? b : a);
  const best = reports.length ? reports.reduce(newest) : { members: [], term: 0 };
  const processes = new Map((body.processes ?? []).map(p => [p.id, p]));
  const group = new Map(best.members.map(m => [m.id, m]));
  const health = best.health?.leads ? best.health : undefined; // the verdict on the whole group
  const ids = new Set([...group.keys(), ...reports.map(r => r.id), ...processes.keys()]);
  const members = [...ids].map(id => {
    const m = group.get(id) ?? { id, role: "not a member" };
    const own = reports.find(r => r.id === id);
    const process = processes.get(id);
    const old = before?.members.find(o => o.id === id);
    const findings = about(id, best.health, own?.health);
    let state = !own && findings.has("silent") ? "no answer" : "";
    if (process && process.state !== "running") state = process.state;
    else if (process && !own) state = /^(killed|starts)$/.test(old?.state) ? "starts" : "no answer";
    const role = id === best.leader ? "leader" : own?.role ?? m.role;
    const outside = m.role === "not a member";
    const description = best.descriptions?.find(d => d.id === id);
    const known = !outside && (own || process || m.last_heard || role === "leader");
    return {
      id, process, state, role, kind: m.role, witness: m.witness, addr: m.addr ?? process?.addr,
      look: state ? "down" : role.includes("candidate") ? "candidate"
        : role === "leader" ? "leader" : known ? "follower" : "unknown",
      label: state || (outside ? m.role : role.includes("candidate") ? "asks for votes"
        : named(m, role)),
      keeps: m.witness && m.role === "voter" ? best.witness_log ?? own?.witness_log : undefined,
      // Only the log of a member that is down stays where it was last seen.
      term: own?.term, durable: own?.log.durable ?? m.durable ?? (state ? old?.durable : undefined),
      total: body.load?.totals[id], store: own?.store,
      findings, description, page: id === body.id ? "" : pageOf(description),
      snapshot: m.witness ? undefined : own?.snapshot?.index, follows: !own || own.leader,
    };
  });
  const alive = members.some(m => m.id === best.leader && m.look === "leader");
  return {
    health, members, outsider: !body.reports && !group.has(body.id) ? body.id : "", load: body.load, group: best.group, term: best.term, leader: alive ? best.leader : "",
    committed: Math.max(0, ...reports.map(r => r.log.committed)),
    newest: Math.max(1, ...members.map(m => m.durable ?? 0)),
    delay: (body.load ? body.load.median_ms : millis(best.read_time)) || NaN, // NaN: no answer
    slowest: body.load?.slowest_ms, sleeping: best.sleeping, autopilot: best.autopilot,
  };
}

// Actions.

async function send(button, path, parameters) {
  button.ariaBusy = "true";
  $("failure").hidden = true;
  try {
    const r = await fetch(beside(path + query),
      { method: "POST", body: new URLSearchParams(parameters) });
    if (!r.ok) {
      const text = await r.text();
      let said = { error: text };
      try { said = JSON.parse(text); } catch { /* a proxy in between answers in its own words */ }
      fail(said.next ? `${said.error}. What to do: ${said.next}.` : said.error);
    }
    return r.ok;
  } catch (e) {
    fail(`No answer: ${e.message}. The change may have been made.`);
  } finally {
    button.ariaBusy = "false";
  }
}

function fail(text) {
  $("failure").textContent = text;
  $("failure").hidden = false;
}

function confirmed(question, yes) {
  $("question").textContent = question;
  $("yes").textContent = yes;
  $("ask").returnValue = "";
  $("ask").showModal();
  return new Promise(done => {
    $("ask").addEventListener("close", () => done($("ask").returnValue === "yes"), { once: true });
  });
}
$("yes").onclick = () => $("ask").close("yes");
$("no").onclick = () => $("ask").close();

$("add").querySelector("form").onsubmit = async e => {
  e.preventDefault();
  const { id, addr, learner, witness } = e.target.elements;
  const peer = `${id.value.trim()}=${addr.value.trim()}`;
  const change = { [learner.checked ? "learner" : "add"]: peer };
  if (witness.checked) change.witness = id.value.trim();
  if (await send(e.submitter, "members", change)) e.target.reset();
};
$("new").onclick = e => send(e.target, "process", { do: "new" });

// Each button of a member: its text now, and what it does. An empty text hides it. Pairs such as
// kill and restart share a button, so that the keyboard stays where it is.
const buttons = [
  { text: m => m.process && (m.state === "killed" ? "Restart" : "Kill -9"),
    press: (m, b) => process(b, m, m.state === "killed" ? "restart" : "kill") },
  { text: m => m.process && (m.state === "paused" ? "Continue" : "Pause"),
    off: m => m.state === "killed",
    press: (m, b) => process(b, m, m.state === "paused" ? "continue" : "pause") },
  { text: m => m.process && (m.state === "cut off" ? "Reconnect" : "Cut off"),
    off: m => m.state === "killed" || m.state === "paused",
    press: (m, b) => process(b, m, m.state === "cut off" ? "reconnect" : "cut") },
  { text: () => "Make leader",
    off: m => m.role === "leader" || m.state || m.kind !== "voter" || m.witness,
    press: (m, b) => send(b, "transfer", { to: m.id }) },
  { text: m => ({ learner: "Promote", "not a member": "Add" }[m.kind] ?? "Demote"),
    off: m => m.kind === "leaving voter" || !m.addr,
    press: async (m, b) => {
      if (m.kind === "not a member") return send(b, "members", { add: `${m.id}=${m.addr}` });
      if (m.kind === "learner") return send(b, "members", { promote: m.id });
      const question = `Demote ${m.id} to a learner? Fewer voters tolerate fewer failures.`;
      return await confirmed(question, `Demote ${m.id}`) && send(b, "members", { demote: m.id });
    } },
  { text: () => "Remove", off: m => m.kind === "not a member",
    press: async (m, b) => await confirmed(`Remove ${m.id} from the group?`, `Remove ${m.id}`) &&
      send(b, "members", { remove: m.id }) },
];
const process = (button, m, what) => send(button, "process", { do: what, id: m.id });

// The members.

const cards = new Map();

function card(id) {
  const parts = {
    moved: 0, role: make("span", "role"), term: make("span", "term"), bar: make("div", ""),
    facts: make("p", "facts"), problems: make("div", "problems"), link: make("a", "page"),
    buttons: buttons.map(b => {
      const e = make("button", "");
      e.onclick = () => b.press(parts.member, e);
      return e;
    }),
  };
  parts.element = make("li", "member", make("h3", "", id, parts.role, parts.term),
    make("div", "log", parts.bar), parts.facts, parts.link, parts.problems,
    make("div", "buttons", ...parts.buttons));
  cards.set(id, parts);
  $("members").append(parts.element);
  return parts;
}

// described returns the version and the labels of a member, to go before its other facts.
function described({ version, labels = {} } = {}) {
  const parts = Object.entries(labels).filter(([name]) => name !== urlLabel)
    .map(([name, value]) => `${name}=${value} · `);
  return (version ? `version ${version} · ` : "") + parts.join("");
}

// kept returns what a witness keeps, to go after its other facts. A huge limit stands for none.
function kept(log) {
  if (!log) return "";
  const limit = log.limit < 2 ** 62 ? ` of ${number(log.limit / 2 ** 20)}` : "";
  return ` · keeps ${number(log.bytes / 2 ** 20)}${limit} MiB for full voters`;
}

const stored = store => (store ? ` · ${size(store.bytes)} on disk` : "");

function showMember(m, view, window) {
  const c = cards.get(m.id) ?? card(m.id);
  const behind = view.newest - m.durable;
  c.member = m;
  c.element.className = `member ${m.look}`;
  c.element.title = m.addr ?? "";
  c.element.classList.toggle("slow", m.findings.has("slow"));
  show(c.role, m.findings.has("slow") ? `${m.label} · slow` : m.label);
  show(c.term, m.term ? `term ${m.term}` : "");
  c.bar.style.width = `${m.durable ? Math.max(2, 100 * (1 - behind / window)) : 0}%`;
  c.moved += Math.max(0, m.durable - (c.durable ?? m.durable)) / window * 80 || 0;
  c.durable = m.durable;
  c.bar.style.backgroundPositionX = `${-c.moved}px`; // the log moves while it grows
  show(c.facts, described(m.description) + (m.durable === 0 ? "Its log is empty."
    : !m.durable ? `${view.health ? "The leader does not know" : "Only the leader knows"} how far its log is.`
    : `log up to ${number(m.durable)}` + (behind > window / 20 ? `, ${number(behind)} behind` : "") +
      (m.total === undefined ? "" : ` · counter ${number(m.total)}`)) + kept(m.keeps) + stored(m.store));
  link(c.link, m.page, `Open the page of ${m.id}`);
  showFindings(c.problems, m.findings);
  buttons.forEach((b, i) => {
    const e = c.buttons[i], text = b.text(m) || "";
    e.hidden = !text;
    e.disabled = Boolean(b.off?.(m));
    show(e, text);
    if (e.ariaLabel !== `${text} ${m.id}`) e.ariaLabel = `${text} ${m.id}`;
  });
}

function summary(view) {
  const down = view.members.filter(m => m.look === "down").map(m => m.id);
  if (view.outsider) return `${view.outsider} is not a member of a group.`;
  if (!view.leader) return "No leader. A majority of the voters must run and reach each other.";
  const { health, leader } = view;
  if (!health) return `${leader} leads. Only its page shows how the others are.`;
  if (view.members.some(m => m.id === leader && m.witness)) {
    return `The witness ${leader} leads until a full voter is up to date. Commands wait.`;
  }
  if (!health.can_commit) return `${leader} leads, but commits nothing.`;
  const troubled = new Set((health.problems ?? []).map(f => f.member).filter(Boolean));
  const names = (ids, one, many) => `${ids.join(" and ")} ${ids.length > 1 ? many : one}`;
  const others = down.length ? `${names(down, "is", "are")} down, and the group keeps working.`
    : troubled.size ? `${names([...troubled], "has", "have")} a problem, and the group keeps working.`
    : health.unconfirmed ? `${names(health.unconfirmed, "was", "were")} not seen to work yet.`
    : "All members answer.";
  // A program that watches the processes knows of a failure before the leader does.
  if (down.some(id => !troubled.has(id))) return `${leader} leads. ${others}`;
  const spare = ["No voter", "1 voter"][health.spare] ?? `${health.spare} voters`;
  return `${leader} leads. ${others} ${spare} to spare.`;
}

function showLoad(load) {
  $("check").hidden = $("new").hidden = !load;
  $("add").hidden = Boolean(load);
  if (!load) return;
  const wrong = load.lost > 0 || load.twice > 0;
  $("check").className = wrong ? "wrong" : "";
  show($("verdict"), wrong ? "The counter is wrong." : "Every acknowledged increment was counted exactly once.");
  show($("acknowledged"), number(load.acknowledged));
  show($("lost"), number(load.lost));
  show($("twice"), number(load.twice));
  show($("rate-name"), "Increments acknowledged per second");
  show($("delay-name"), "Time of an increment: median, and slowest");
}

// Events are the differences between one picture and the next.

let before;

function note(text, look = "") {
  const now = new Date();
  const time = make("time", "", now.toLocaleTimeString());
  time.dateTime = now.toISOString();
  $("events").prepend(make("li", look, time, text)); // the newest first
  while ($("events").children.length > 100) $("events").lastChild.remove();
}

function notePause() {
  note(`For ${number(before.load.pause_ms)} ms no increment was acknowledged`);
}

const composition = view => view.members.filter(m => m.kind !== "not a member")
  .map(m => (named(m, m.kind) === "voter" ? m.id : `${m.id} (${named(m, m.kind)})`)).join(", ");

function noteChanges(view) {
  if (composition(view) !== (before ? composition(before) : "")) note(`Members: ${composition(view)}`);
  for (const m of view.members) {
    const old = before?.members.find(o => o.id === m.id);
    if (m.state && m.state !== old?.state) {
      note(`${m.id}: ${m.state}`, "down");
    } else if (old?.state && !m.state) {
      note(`${m.id} is back`);
    }
    if (old?.snapshot && m.snapshot > old.snapshot) {
      note(`${m.id} has a snapshot up to entry ${number(m.snapshot)}`);
    }
    for (const [kind, text] of m.findings) {
      if (old && m.follows && !m.state && !old.findings.has(kind)) note(finding({ member: m.id, kind, text }), "down");
    }
  }
  if (view.leader && (view.leader !== before?.leader || view.term !== before?.term)) {
    note(`${view.leader} leads in term ${view.term}`, "leader");
    if (before && view.load) setTimeout(notePause, 1000);
  } else if (!view.leader && before?.leader) {
    note("No leader", "down");
  }
  before = view;
}

// The last minute.

const history = []; // of pictures, each with its time

// canvas returns a context in CSS pixels, for a canvas that is cleared.
function canvas(id, height) {
  const c = $(id), scale = devicePixelRatio, width = c.clientWidth;
  if (height) c.style.height = `${height}px`;
  c.width = width * scale;
  c.height = c.clientHeight * scale;
  const g = c.getContext("2d");
  g.scale(scale, scale);
  g.font = "13px system-ui, sans-serif";
  return { g, width, height: c.clientHeight };
}

const left = 46; // px for names and numbers, the same in all charts

function draw() {
  const style = getComputedStyle(document.documentElement);
  const color = name => style.getPropertyValue(`--${name}`);
  const now = performance.now();
  const span = Math.min(minute, Math.max(minute / 4, now - history[0].time)); // fills up first
  const x = (t, width) => Math.max(left, width - (now - t) / span * (width - left));
  drawRoles(color, x, now);
  drawChart("rates", color, x, [["rate", "leader"]]);
  drawChart("delays", color, x, [["slowest", "follower"], ["delay", "leader"]]);
}

function drawRoles(color, x, now) {
  const ids = history.at(-1).members.map(m => m.id);
  const row = 24;
  const { g, width } = canvas("roles", ids.length * row + 4);
  ids.forEach((id, i) => {
    const y = i * row + 4;
    g.fillStyle = color("soft");
    g.fillText(id, 0, y + 14);
    const looks = history.map(view => view.members.find(m => m.id === id)?.look);
    for (let k = 0, end; k < looks.length; k = end) {
      for (end = k + 1; end < looks.length && looks[end] === looks[k];) end++;
      if (!looks[k]) continue;
      const from = x(history[k].time, width), to = x(history[end]?.time ?? now, width);
      const height = { leader: 18, down: 3 }[looks[k]] ?? 10;
      g.fillStyle = color(looks[k]);
      g.fillRect(from, y + 9 - height / 2, to - from, height);
    }
  });
}

function drawChart(id, color, x, lines) {
  const { g, width, height } = canvas(id);
  const top = Math.max(1, ...history.map(v => Math.max(...lines.map(([key]) => v[key] || 0)))) * 1.1;
  const y = value => height - 2 - value / top * (height - 6);
  g.fillStyle = color("soft");
  const high = top / 1.1;
  g.fillText(high < 10 ? high.toFixed(1) : number(high), 0, 14);
  g.fillText("0", 0, height - 3);
  g.strokeStyle = color("line");
  g.strokeRect(left, height - 1.5, width, 0);
  for (const [key, look] of lines) {
    g.beginPath();
    for (const view of history) g.lineTo(x(view.time, width), y(view[key]));
    g.strokeStyle = g.fillStyle = color(look);
    g.lineWidth = 2;
    g.stroke();
    g.lineTo(x(history.at(-1).time, width), height - 2);
    g.lineTo(x(history[0].time, width), height - 2);
    g.globalAlpha = .15;
    g.fill();
    g.globalAlpha = 1;
  }
}

// rate is what was committed in the last second, for a member that is not told by clients.
function rate(view) {
  if (view.load) return view.load.per_second;
  const since = history.find(v => view.time - v.time < 1100);
  return since ? (view.committed - since.committed) / (view.time - since.time) * 1000 : 0;
}

let window = 100; // the bar of a log shows that many entries

function update(view) {
  view.time = performance.now();
  view.rate = Math.max(0, rate(view));
  if (history.length === 1) history[0].rate = view.rate; // the first could not be known
  history.push(view);
  while (view.time - history[0].time > minute + 1000) history.shift();

  const title = view.load ? "A replicated counter" : `${service && `${service} · `}Raft group ${view.group ?? ""}`;
  show($("title"), title + (view.sleeping ? ", sleeping" : ""));
  document.title = `${view.leader || "no leader"} · ${title}`;
  show($("summary"), summary(view));
  const leader = view.health ? undefined : view.members.find(m => m.id === view.leader);
  link($("to-leader"), leader?.page, `Open the page of the leader, ${view.leader}`);
  showFindings($("findings"), about(undefined, view.health));
  $("autopilot").hidden = !view.autopilot;
  show($("autopilot"), view.autopilot ? `Autopilot: ${view.autopilot}.` : "");
  const lag = Math.max(0, ...view.members.map(m => (m.durable ? view.newest - m.durable : 0)));
  window = Math.max(100, view.rate, lag * 1.3);
  for (const m of view.members) showMember(m, view, window);
  for (const [id, c] of cards) {
    if (view.members.some(m => m.id === id)) continue;
    c.element.remove();
    cards.delete(id);
  }
  showLoad(view.load);
  show($("rate"), number(view.rate));
  const time = ms => (ms ? `${ms < 10 ? ms.toFixed(1) : number(ms)} ms` : "no answer");
  show($("delay"), time(view.delay) + (view.load ? `, ${time(view.slowest)}` : ""));
  noteChanges(view);
  draw();
}

let lost = false;
let service = ""; // the name of a program of package service

async function poll() {
  try {
    const r = await fetch(beside(`status${query || "?read=true"}`),
      { cache: "no-store", signal: AbortSignal.timeout(5000) });
    const body = await r.json();
    if (!r.ok) throw new Error(body.error);
    if (lost) $("failure").hidden = true;
    lost = false;
    service = decodeURIComponent(r.headers.get("Raft-Service") ?? "");
    update(understand(body));
    if (!body.reports && !body.starting) showUsage(body);
  } catch (e) {
    if (!lost) fail(`The status could not be loaded: ${e.message}`);
    lost = true;
  }
  setTimeout(poll, lost ? 1000 : 200);
}
poll();
