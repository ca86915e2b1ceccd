// The content of the registry's page: the headline, a card for each pool, the models and the events.

import { details, dim, el, rich, state, table, tone } from "./dom.js";

const time = ms => el("span", { class: "time dim" }, new Date(ms).toLocaleString("sv"));
const stateOf = deployment => deployment.canary ? "canary" : deployment.state.replaceAll("_", " ");
const listed = versions => Object.entries(versions).map(entry => entry.join(" ")).join(", ");
const button = (label, dialog, { model, version, pool }) =>
  el("button", { type: "button", "data-dialog": dialog, "data-model": model, "data-version": version, "data-pool": pool }, label);
const podState = pod => (!pod.live && "silent") || (!pod.triton_up && "down") || (pod.ready ? "ready" : "not ready");

export const poolNames = status => [...new Set([...status.pods, ...status.deployments].map(it => it.pool))].sort();

function size(bytes) {
  const power = Math.min(3, Math.floor(Math.log2(bytes || 1) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB"][power]}`;
}

export function headline({ deployments, pods }) {
  const inState = name => deployments.filter(it => it.state === name).map(it => `model ${it.model} is ${name} in pool ${it.pool}`);
  const unready = pods.filter(it => podState(it) !== "ready").map(it => `pod ${it.pod} is ${podState(it)}`);
  const causes = [...inState("unavailable"), ...unready, ...inState("syncing")];
  const shown = causes.length > 4 ? [...causes.slice(0, 3), `and ${causes.length - 3} more`] : causes;
  const word = (inState("unavailable").length && "Unavailable") || (causes.length ? "Degraded" : "Healthy");
  return [
    el("p", { class: "headline " + tone(word.toLowerCase()), role: "status" }, word),
    el("p", { class: "causes" }, shown.join("; ") || "Every deployed model is served."),
  ];
}

function comparison({ model, candidate, stable, canary }) {
  const row = (version, { calls, failed, duration_us }) => [
    version, calls, calls ? `${failed} (${(100 * failed / calls).toFixed(1)} %)` : "–",
    calls > failed ? `${(duration_us / (calls - failed) / 1000).toFixed(1)} ms` : "–",
  ];
  const rows = [row(`${candidate} (canary)`, canary.calls.canary), row(`${stable} (stable)`, canary.calls.stable)];
  return el("div", { class: "more" }, table([`Version of ${model}`, "Calls", "Errors", "Mean latency"], rows, "wide"));
}

function rollbackButton(it) {
  if (it.canary) return [button("Promote", "promote", it), " ", button("Cancel", "cancel", it)];
  if (it.candidate) return button("Cancel", "cancel", it);
  return it.previous && !it.rejected.includes(it.previous) && button(`Roll back to ${it.previous}`, "rollback", it);
}

export function poolCard(pool, status) {
  const deployments = status.deployments.filter(it => it.pool === pool).map(it =>
    [el("b", {}, it.model), it.stable ?? "–", state(stateOf(it)), rich(it.detail), rollbackButton(it)]);
  const pods = status.pods.filter(it => it.pool === pool).map(it =>
    el("div", { class: "member is-" + tone(podState(it)) },
      el("div", {}, el("b", {}, it.pod), state(podState(it))),
      el("div", {}, dim(listed(it.serving) || "no models")),
      Object.entries(it.errors).map(([model, failure]) => el("div", { class: "bad" }, `${model}: ${failure.detail}`))));
  return el("section", { class: "card" },
    el("div", { class: "title" }, el("h2", {}, "Pool " + pool)),
    pods.length ? el("div", { class: "members" }, pods) : dim("No syncer reports."),
    el("div", { class: "more" }, deployments.length
      ? table(["Model", "Version", "State", "Detail", ""], deployments, "wide") : dim("No model is deployed.")),
    status.deployments.filter(it => it.pool === pool && it.canary).map(comparison));
}

function marks({ model, version }, deployments) {
  return deployments.filter(it => it.model === model).map(it => {
    const word = (it.stable === version && "deployed") || (it.candidate === version && "rolling out")
      || (it.rejected.includes(version) && "rejected");
    return word && el("div", {}, state(word), dim(" in " + it.pool));
  });
}

export function models(versions, deployments, query) {
  const words = query.toLowerCase().split(/\s+/), byModel = new Map();
  const matches = it => words.every(word => `${it.model} ${it.author}`.toLowerCase().includes(word) || it.digest.startsWith(word));
  for (const it of versions.filter(matches).sort((a, b) => a.model.localeCompare(b.model) || b.version - a.version)) {
    if (!byModel.has(it.model)) byModel.set(it.model, []);
    byModel.get(it.model).push([
      el("b", {}, it.version), marks(it, deployments), el("code", { title: it.digest }, it.digest.slice(0, 12)), size(it.size),
      time(it.created_ms), it.author, [button("Files", "files", it), " ", button("Deploy", "deploy", it)],
    ]);
  }
  if (!byModel.size) return dim(versions.length ? "No model matches." : rich("No models. Add one with `quorate model push NAME DIR`."));
  return [...byModel].map(([model, rows]) => details([el("b", {}, model), dim(` ${rows.length} version${rows.length > 1 ? "s" : ""}`)],
    table(["Version", "State", "Digest", "Size", "Pushed", "By", ""], rows, "wide")));
}

export const files = manifest => table(["File", "Size"], manifest.files.map(it => [el("code", {}, it.path), size(it.size)]));

export function events(all) {
  const rows = all.map(it => [time(it.at_ms), it.pool, rich(it.message), it.author]);
  return rows.length ? table(["Time", "Pool", "Event", "By"], rows, "wide") : dim("No events yet.");
}
