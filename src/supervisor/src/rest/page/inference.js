// The card for inference: each Triton server with its pool and models.

import { dim, el, pageLink, state, table } from "./dom.js";
import { capitalize } from "./format.js";

function models(pod) {
  const all = Object.entries(pod.models).map(([name, version], at) =>
    [at > 0 && ", ", version === null ? el("span", { class: "bad" }, `${name} (not served)`) : [name, " ", dim(version)],
      pod.failing?.includes(name) && el("span", { class: "bad" }, " (failing)")]);
  return all.length ? all : dim("none");
}

export function inferenceCard(inference) {
  if (!inference) return null;
  const rows = inference.pods.map(it => [el("b", {}, it.name), it.pool ?? "–", el("code", {}, it.address), state(it.state), models(it)]);
  const registry = pageLink(inference.pods.find(it => it.registry)?.registry, "Model registry");
  return el("section", { class: "card", id: "inference" },
    el("div", { class: "title" }, el("h2", {}, "Inference"), state(inference.state), el("div", { class: "actions" }, registry)),
    el("div", {}, capitalize(inference.summary) + ". ", dim(`Routers that report: ${inference.routers}.`)),
    rows.length > 0 && table(["Triton", "Pool", "Address", "State", "Models"], rows, "wide"));
}
