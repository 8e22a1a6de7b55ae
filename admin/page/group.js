// Makes one view of a group from the answer to /status, and concludes whether the group can write. It draws nothing.
//
// A member answers with what it knows. A program that watches all members answers with {reports: [the status of each],
// ...}: then it may add processes, which can be killed, and load, which is what its clients saw.

import { headcount, join, majority, sayOf } from "./parts.js";

/**
 * @typedef {object} Member
 * @property {string} id
 * @property {"up" | "down" | "unknown"} state a member is up only on evidence from this very answer
 * @property {string} why how the member is down, such as "killed" or "no answer"; otherwise ""
 * @property {string} kind its place in the configuration: "voter", "learner", "leaving voter", "not a member" or "unknown"
 * @property {string} role "leader", or else the role that the member reports, or else its kind
 * @property {boolean} troubled it has a problem
 * @property {boolean} follows it knows a leader
 * @property {Map<string, string>} findings the texts about it, by their kinds
 * @property {boolean} [witness]
 * @property {string} [addr]
 * @property {{state: string}} [process] set if the page can kill it
 * @property {number} [term]
 * @property {number} [durable]
 * @property {number} [total] its value of the demo's counter
 * @property {number} [snapshot]
 * @property {{bytes: number}} [store]
 * @property {{bytes: number, limit: number}} [keeps] the log that a witness keeps
 * @property {{version?: number, labels?: Record<string, string>}} [description]
 */

/**
 * @typedef {object} View
 * @property {Member[]} members
 * @property {string} self the member that has answered, or "" if a program watches all members
 * @property {string} leader "" if no leader is known, or if it is down
 * @property {number} term
 * @property {any[]} configuration the members, as /status lists them
 * @property {any} health the leader's verdict on the whole group, if the leader has answered
 * @property {Map<string, string>} findings the texts about the whole group
 * @property {"worked" | "failed" | ""} read the outcome of the member's linearizable read, or "" if it has tried none
 * @property {number} committed
 * @property {number} newest the end of the longest log
 * @property {number} delay the time of a read or an increment in milliseconds, or NaN
 * @property {any} [load]
 * @property {string} [group]
 * @property {boolean} starting the process has found its group, and its member does not run yet
 * @property {boolean} [sleeping]
 * @property {string} [autopilot]
 */

/** millis reads a duration as Go writes it, such as 1m2.5s. */
function millis(text = "") {
  /** @type {Record<string, number>} */
  const units = { h: 3600e3, m: 60e3, s: 1e3, ms: 1, "µs": 1e-3, ns: 1e-6 };
  let sum = 0;
  for (const [, n, unit] of text.matchAll(/([\d.]+)(ms|µs|ns|h|m|s)/g)) sum += Number(n) * units[unit];
  return sum;
}

/**
 * about returns the texts that verdicts have about a member, by their kinds. Without an id it returns those about the
 * whole group.
 * @type {(id: string | undefined, ...verdicts: any[]) => Map<string, string>}
 */
function about(id, ...verdicts) {
  const all = verdicts.flatMap(v => [...(v?.problems ?? []), ...(v?.warnings ?? [])]);
  return new Map(all.filter(f => f.member === id).map(f => [f.kind, f.text]));
}

/**
 * stateOf takes the most direct evidence: the member's process, then its own report, then what another member has heard.
 * @param {{state: string} | undefined} process
 * @param {any} own the member's report
 * @param {string | undefined} heard the member's state in the best report
 * @param {Member | undefined} old
 * @returns {Pick<Member, "state" | "why">}
 */
function stateOf(process, own, heard, old) {
  const down = (/** @type {string} */ why) => ({ state: /** @type {const} */ ("down"), why });
  if (process && process.state !== "running") return down(process.state);
  if (own) {
    const ended = ["failed", "stopped"].find(kind => about(own.id, own.health).has(kind));
    return ended ? down(ended) : { state: "up", why: "" };
  }
  if (process && (old?.why === "killed" || old?.why === "starts")) return down("starts");
  if (heard === "silent") return down("no answer");
  return { state: heard === "up" ? "up" : "unknown", why: "" };
}

/**
 * understand makes one view of the group from all reports.
 * @param {any} body the answer to /status
 * @param {View | undefined} before the previous view
 * @param {boolean} triedRead the request has asked for a linearizable read
 * @returns {View}
 */
export function understand(body, before, triedRead) {
  /** @type {any[]} */
  const reports = body.reports ?? [body];
  const newer = (/** @type {any} */ a, /** @type {any} */ b) => (b.term > a.term || (b.term === a.term && b.id === b.leader) ? b : a);
  const informed = body.reports ? reports.filter(r => r.members.length) : reports;
  // If no member answers, the group still has the members that it had.
  const remembered = before?.configuration.map(({ id, addr, role, witness }) => ({ id, addr, role, witness })) ?? [];
  const best = informed.length ? informed.reduce(newer) : { members: remembered, term: 0 };
  const health = best.health?.leads ? best.health : undefined;
  /** @type {any[][]} */
  const [configuration, processes] = [best.members, body.processes ?? []];
  const starting = Boolean(body.starting && !body.seeking);
  const otherwise = !starting && (informed.length || configuration.length) ? "not a member" : "unknown";
  const members = [...new Set([configuration, reports, processes].flat().map(m => m.id))].map(id => {
    const itself = (/** @type {{id: string}} */ other) => other.id === id;
    const m = configuration.find(itself) ?? { role: otherwise };
    const own = reports.find(itself), process = processes.find(itself), old = before?.members.find(itself);
    const { state, why } = stateOf(process, own, m.state, old);
    return {
      id, state, why, process, kind: m.role, witness: m.witness, addr: m.addr ?? process?.addr,
      role: id === best.leader ? "leader" : own && own.role !== "leader" ? own.role : m.role,
      troubled: [best, own].some(r => r?.health?.problems?.some((/** @type {any} */ f) => f.member === id)),
      findings: about(id, best.health, own?.health), follows: Boolean((own ?? best).leader),
      keeps: m.witness && m.role === "voter" ? best.witness_log ?? own?.witness_log : undefined,
      // Only the log of a member that is down stays where it was last seen.
      term: own?.term, durable: own?.log.durable ?? m.durable ?? (state === "down" ? old?.durable : undefined),
      total: body.load?.totals[id], store: own?.store, description: best.descriptions?.find(itself),
      snapshot: m.witness ? undefined : own?.snapshot?.index,
    };
  });
  const self = members.find(m => m.id === body.id);
  return {
    members, configuration, health, starting, self: self?.id ?? "", findings: about(undefined, best.health),
    leader: members.some(m => m.id === best.leader && m.state === "down") ? "" : best.leader ?? "",
    term: best.term, group: best.group, sleeping: best.sleeping, autopilot: best.autopilot, load: body.load,
    read: !triedRead || !self || self.witness ? "" : body.read_time ? "worked" : "failed", // a witness serves no reads
    committed: Math.max(0, ...reports.map(r => r.log.committed)),
    newest: Math.max(1, ...members.map(m => m.durable ?? 0)),
    delay: (body.load ? body.load.median_ms : millis(best.read_time)) || NaN,
  };
}

/**
 * forget returns what remains of a view when the page gets no new one.
 * @param {View} view
 * @param {boolean} selfIsDown the member that serves the page does not answer
 * @returns {View}
 */
export function forget(view, selfIsDown) {
  /** @type {(m: Member) => Member} */
  const unknown = m => ({ ...m, role: m.kind, troubled: false, findings: new Map(),
    ...(selfIsDown && m.id === view.self ? { state: "down", why: "no answer" } : { state: "unknown", why: "" }) });
  return { ...view, members: view.members.map(unknown), leader: "", health: undefined, findings: new Map(), autopilot: "" };
}

/**
 * lookOf returns the name of a member's color, in its card and in the chart.
 * @param {Member} m
 */
export function lookOf(m) {
  if (m.state !== "up") return m.state;
  if (m.kind === "not a member") return "unknown";
  return !m.follows ? "candidate" : m.role === "leader" ? "leader" : "follower";
}

/**
 * named returns what to call a member that has a role. A witness is usually a voter that follows.
 * @type {(m: Member, role: string) => string}
 */
export const named = (m, role) => (!m.witness ? role : /^(voter|follower)$/.test(role) ? "witness" : `witness, ${role}`);

/**
 * countVoters says how many voters run, and how many are needed.
 * @param {Member[]} members
 */
export function countVoters(members) {
  const voters = members.filter(m => m.kind === "voter");
  const count = headcount(voters.filter(m => m.state === "up").length, voters.length,
    voters.some(m => m.state === "unknown") ? ["is known to run", "are known to run"]
      : voters.some(m => m.why === "cut off") ? ["runs and is connected", "run and are connected"] : undefined);
  return members.some(m => m.kind === "leaving voter") ? `${count}, as well as a majority of the former voters` : count;
}

/**
 * judge says first whether the group can write, and then why.
 * @param {View} view
 * @returns {import("./knowledge.js").Verdict}
 */
export function judge({ members: all, self, leader, health, findings, read, starting }) {
  const members = all.filter(m => m.kind !== "not a member"), voters = members.filter(m => m.kind === "voter");
  const those = (/** @type {(m: Member) => unknown} */ fits) => members.filter(fits).map(m => m.id);
  const up = voters.filter(m => m.state === "up").length, unknown = voters.filter(m => m.state === "unknown").length;
  const needed = majority(voters.length), own = all.find(m => m.id === self);
  const down = sayOf(those(m => m.state === "down"), "is down", "are down");
  const running = countVoters(all);

  /** @type {(why: string, ...more: string[]) => import("./knowledge.js").Verdict} */
  const no = (why, ...more) => ({ writes: "no", tab: "can't write", headline: join(`The group can't write: ${why}.`, ...more) });
  /** @type {(why: string, ...more: string[]) => import("./knowledge.js").Verdict} */
  const unsure = (why, ...more) =>
    ({ writes: "unknown", tab: "unknown", headline: join(`It is not known whether the group can write: ${why}.`, ...more) });
  /** @type {(why: string) => import("./knowledge.js").Verdict} */
  const outside = why => ({ writes: "no", tab: "no group", headline: `${self} can't write: ${why}.` });
  const has = (/** @type {string} */ kind) => own?.findings.has(kind);

  if (starting) return { writes: "unknown", tab: "starting", headline: `${self} is starting.` };
  if (has("removed")) return outside("it was removed from the group");
  if (own?.kind === "not a member") return outside("it is not a member of a group");
  if (!voters.length) return unsure("no member answers");
  // A follower's read has reached a quorum through the leader, even if the follower itself can't reach those voters.
  const provesQuorum = leader && !health && read === "worked";
  if (up + unknown < needed && !provesQuorum) {
    // One member can't tell the loss of the others from the loss of its own network.
    return no(running, own?.state === "up" ? `${down.slice(0, -1)}, or ${self} is cut off.` : down);
  }
  if (own?.state === "down") return unsure(`${self} has ${own.why}`);
  if (!leader) {
    // The voters may have a leader that does not talk to this member.
    const verdict = own?.kind === "learner" || has("mismatched") ? unsure : no;
    return verdict(self ? `${self} knows no leader` : "it has no leader", `${running}.`, down);
  }
  if (members.some(m => m.id === leader && m.witness)) return no(`the witness ${leader} leads until a full voter is up to date`, down);
  if (health && !health.can_commit) return no(`${leader} leads, but commits nothing`, `${running}.`, down);
  if (has("witness-full")) return no(`the log of the witness ${self} has reached its limit`, down);
  // The members store the same data, so their disks often fill together. Only the leader knows about the others.
  if (has("disk-full") && !health) return unsure(`${self} has no room for writes`, `${leader} leads.`, down);
  if (has("diverged")) return unsure(`${self} has diverged, and refuses writes`, `${leader} leads.`, down);
  if (read === "failed") return unsure("a read got no answer in time", `${leader} was the last to lead.`, down);

  const troubled = join(sayOf(those(m => m.state !== "down" && m.troubled), "has a problem", "have a problem"),
    findings.has("diverged") && "The members' states differ.");
  const tab = join((down || troubled) && "degraded ·", `${leader} leads`);
  if (!health) {
    return { writes: "yes", tab, headline: join(`The group can write, as far as ${self || "its followers"} can tell.`,
      `${leader} leads.`, down, troubled, "Only the leader's page shows how the others are.") };
  }
  const unseen = sayOf(those(m => m.state !== "down" && !m.troubled && (m.state === "unknown" || health.unconfirmed?.includes(m.id))),
    "was not seen to work yet", "were not seen to work yet");
  // A program that watches the processes knows of a failure before the leader does.
  const spare = Math.max(0, Math.min(health.spare, up - needed));
  return { writes: "yes", tab, headline: join("The group can write.", `${leader} leads.`,
    join(down, troubled, unseen) || "All members answer.", `${["No voter", "1 voter"][spare] ?? `${spare} voters`} to spare.`) };
}
