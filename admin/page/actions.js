// Sends the changes that the buttons of a group's page ask for, and shows their errors.

import { Refusal, post, program } from "./api.js";
import { $, fill, folded, join, make, prose, sentence, show } from "./parts.js";
import { hosted, query } from "./places.js";

/** @typedef {import("./group.js").Member} Member */

/**
 * plain replaces the words of an error that are meant for a Go program.
 * @param {string} text
 */
const plain = text => text.replace(/raft: wait in group \S+: context deadline exceeded; /, "")
  .replaceAll("context deadline exceeded", "the time limit has passed")
  .replace(/: use SetAddr( or SetPriority)?/, "; raftctl move changes its address");

/** @param {Error} error */
function showError(error) {
  const mayHaveChanged = "The change may have been made.";
  if (error instanceof Refusal) {
    const outcome = { no: "Nothing was changed.", yes: "The change was made.", maybe: mayHaveChanged }[error.changed ?? ""];
    fill($("error-text"), [prose(plain(error.message), text => join(sentence(text), outcome, error.next && `What to do: ${error.next}.`))]);
  } else {
    fill($("error-text"), [make("p", "", `There was no answer. ${mayHaveChanged}`), folded("The error", error.message)]);
  }
  $("error").hidden = false;
}

$("dismiss").onclick = () => {
  $("error").hidden = true;
  pressed?.focus();
};

/**
 * The button whose action began last.
 * @type {HTMLElement | undefined}
 */
let pressed;

/**
 * act runs the action of a button, unless the button is off, or its last action has not ended.
 * @param {HTMLElement} button
 * @param {() => Promise<unknown>} action
 */
async function act(button, action) {
  if (button.ariaDisabled === "true" || button.ariaBusy === "true") return;
  pressed = button;
  button.ariaBusy = "true";
  $("error").hidden = true;
  await action().catch(showError);
  button.ariaBusy = "false";
}

/**
 * onPress gives a button its action. The second click of a double click is ignored, because the action may have ended
 * by then, and the button may have become its opposite.
 * @type {(button: HTMLElement, action: () => Promise<unknown>) => void}
 */
export function onPress(button, action) {
  button.onclick = e => e.detail < 2 && act(button, action);
}

/** @type {(question: string, yes: string) => Promise<boolean>} */
function confirmed(question, yes) {
  show($("question"), question);
  show($("yes"), yes);
  $("ask").returnValue = "";
  $("ask").showModal();
  return new Promise(done => {
    $("ask").addEventListener("close", () => done($("ask").returnValue === "yes"), { once: true });
  });
}
// The dialog may open below the second click of a double click.
$("yes").onclick = (/** @type {MouseEvent} */ e) => e.detail < 2 && $("ask").close("yes");
$("no").onclick = (/** @type {MouseEvent} */ e) => e.detail < 2 && $("ask").close();

/** @param {Record<string, string>} form */
const change = form => post(`members${query}`, form);
/** @type {(m: Member, what: string) => Promise<unknown>} */
const control = (m, what) => post("process", { do: what, id: m.id });

const form = $("add").querySelector("form");
form.onsubmit = (/** @type {SubmitEvent} */ e) => {
  e.preventDefault();
  act($("add-button"), async () => {
    const { id, addr, learner, witness } = form.elements, name = id.value.trim();
    await change({ [learner.checked ? "learner" : "add"]: `${name}=${addr.value.trim()}`, ...(witness.checked && { witness: name }) });
    form.reset();
  });
};
onPress($("new"), () => post("process", { do: "new" }));

/**
 * isLastVoter reports whether m is the only voter with a state, which a group can't do without.
 * @type {(m: Member, all: Member[]) => boolean}
 */
const isLastVoter = (m, all) => m.kind === "voter" && !all.some(other => other !== m && other.kind === "voter" && !other.witness);

/**
 * The buttons of a member: the text of each now, whether it is off, and what it does. An empty text hides a button.
 * Pairs such as kill and restart share a button, so that the keyboard stays where it is.
 * @type {{text: (m: Member) => string | undefined, off?: (m: Member, all: Member[]) => unknown, press: (m: Member) => Promise<unknown>}[]}
 */
export const buttons = [
  { text: m => m.process && (m.why === "killed" ? "Restart" : "Kill -9"),
    press: m => control(m, m.why === "killed" ? "restart" : "kill") },
  { text: m => m.process && (m.why === "paused" ? "Continue" : "Pause"),
    off: m => m.why === "killed",
    press: m => control(m, m.why === "paused" ? "continue" : "pause") },
  { text: m => m.process && (m.why === "cut off" ? "Reconnect" : "Cut off"),
    off: m => m.why === "killed" || m.why === "paused",
    press: m => control(m, m.why === "cut off" ? "reconnect" : "cut") },
  { text: () => "Make leader",
    off: m => m.role === "leader" || m.state === "down" || m.kind !== "voter" || m.witness,
    press: async m => {
      // Whether the cluster moves this leadership back, or that of another group, can't be told in advance.
      const question = `Make ${m.id} the leader? Unless the cluster is paused, it spreads the leaders evenly, and may move this one again.`;
      if (program.clusterPage && hosted !== null && !await confirmed(question, `Make ${m.id} the leader`)) return;
      return post(`transfer${query}`, { to: m.id, timeout: "15s" });
    } },
  { text: m => ({ learner: "Promote", "not a member": "Add" }[m.kind] ?? "Demote"),
    off: (m, all) => m.kind === "leaving voter" || m.kind === "unknown" || !m.addr || isLastVoter(m, all) ||
      (m.kind !== "voter" && m.state === "down"),
    press: async m => {
      if (m.kind === "not a member") return change({ add: `${m.id}=${m.addr}` });
      if (m.kind === "learner") return change({ promote: m.id });
      const question = `Demote ${m.id} to a learner? Fewer voters tolerate fewer failures.`;
      return await confirmed(question, `Demote ${m.id}`) && change({ demote: m.id });
    } },
  { text: () => "Remove",
    off: (m, all) => (m.kind === "not a member" && !m.process) || m.kind === "unknown" || isLastVoter(m, all),
    press: async m => await confirmed(`Remove ${m.id} from the group?`, `Remove ${m.id}`) && change({ remove: m.id }) },
];
