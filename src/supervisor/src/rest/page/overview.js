// The top of the page: overall state and findings.

import { details, dim, el, rich, state, tone } from "./dom.js";
import { capitalize, title } from "./format.js";

const SEVERITIES = ["critical", "warning", "notice"];
// More findings are folded, so that they do not push the clusters off the screen.
const UNFOLDED_MAX = 6;

/** All findings, worst first. If the leader's are unavailable, those in the status. */
export function collectFindings({ status, doctor }) {
  const named = (name, it) => ({ ...it, problem: it.problem.startsWith(name) ? it.problem : `${name}: ${it.problem}` });
  const others = [...status.redis ?? [], ...status.seaweedfs ?? []];
  const all = doctor
    ? [...doctor.cluster, ...doctor.nodes.flatMap(node => node.findings.map(it => named(node.node, it)))]
    : [
      ...status.clusters.flatMap(it => it.alarms.map(problem => named(it.name, { severity: "critical", problem }))),
      ...others.flatMap(cluster => cluster.troubles.map(it => named(cluster.name, { ...it, remedy: it.repair }))),
      ...status.backup?.findings ?? [],
      ...status.inference?.findings ?? [],
    ];
  // Each cluster lists its own waiting actions.
  const rank = it => SEVERITIES.indexOf(it.severity);
  return all.filter(it => it.code !== "held_back").sort((one, other) => rank(one) - rank(other));
}

/** The status omits some critical findings, such as an expired certificate. The headline must not look better than they do. */
export function overallState(overview, [worst]) {
  const isUnderstated = worst?.severity === "critical" && tone(overview.state) !== "bad";
  return isUnderstated ? { ...overview, state: "critical", summary: worst.problem } : overview;
}

export function headline(overview, inference) {
  const link = (target, name, word) => el("a", { href: "#" + encodeURIComponent(target) }, name, state(word));
  const allVote = overview.supervisors.every(it => tone(it.role) === "good");
  return [
    el("p", { class: "headline " + tone(overview.state), role: "status" }, capitalize(overview.state)),
    el("p", { class: "causes" }, rich(overview.state === "healthy" ? capitalize(overview.summary) + "." : overview.summary)),
    el("nav", { "aria-label": "Clusters" },
      inference && link("inference", "Inference", inference.state),
      overview.clusters.map(it => link("cluster-" + it.name, title(it.engine, it.name), it.state)),
      link("supervisors", "Supervisors", overview.quorum ? (allVote ? "healthy" : "degraded") : "critical")),
  ];
}

function finding(it) {
  return el("div", { class: "finding" }, state(it.severity), el("div", { title: it.lost_guarantee },
    el("p", {}, rich(it.problem), " ", it.code && el("code", { class: "dim" }, it.code)),
    it.remedy && el("p", {}, dim("Next step: ", rich(it.remedy)))));
}

/** One finding stands for all that a lost host causes, and these are folded. */
export function findings(found, site) {
  const all = site?.failure ? [site.failure, ...found] : found;
  if (!all.length) return null;
  const shown = all.filter(it => it.severity !== "notice" && !site?.consequences.includes(it.code)).slice(0, UNFOLDED_MAX);
  const folded = all.filter(it => !shown.includes(it));
  return el("section", { class: shown.some(it => it.severity === "critical") ? "card alert" : "card" },
    shown.length > 0 && el("div", {}, el("div", { class: "title" }, el("h2", {}, "Findings")), shown.map(finding)),
    folded.length > 0 && details(`${shown.length ? "More findings" : "Notices"} (${folded.length})`, folded.map(finding)));
}
