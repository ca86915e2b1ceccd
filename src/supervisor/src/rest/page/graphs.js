// Graphs of the samples in /v1/history. Each has its own scale, from zero to the maximum in its caption.

import { dim, el, svg } from "./dom.js";
import { bytes, count, span } from "./format.js";

const WIDTH = 300, HEIGHT = 32, BAR = 3;
const WINDOW_MIN_MS = 30000;

const LINES = {
  mariadb: [["lag", "Replica lag", span], ["rate", "Commits/s", count]],
  redis: [["lag", "Replica lag", bytes], ["rate", "Commands/s", count]],
  seaweedfs: [["lag", "Under-replicated volumes", count], ["rate", "Chunk writes/s", count]],
};

function figure(kind, title, value, shapes) {
  return el("figure", { class: kind }, el("figcaption", {}, dim(title), el("span", {}, value)),
    svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, shapes));
}

/** The line breaks where a value could not be measured. */
function line(samples, x, [field, title, format]) {
  const max = Math.max(0, ...samples.map(it => it[field] ?? 0)), last = samples.at(-1)[field], runs = [[]];
  for (const sample of samples) {
    if (sample[field] === null) runs.push([]);
    else runs.at(-1).push([x(sample), HEIGHT * (1 - sample[field] / (max || 1))]);
  }
  const shapes = runs.filter(run => run.length).map(run => [
    svg("polygon", { points: [[run[0][0], HEIGHT], ...run, [run.at(-1)[0], HEIGHT]].join(" ") }),
    svg("polyline", { points: run.join(" ") }),
  ]);
  return figure(field, title, [el("b", {}, last === null ? "unknown" : format(last)), max > 0 && dim(", max " + format(max))], shapes);
}

function gaps(samples, x) {
  const blocked = samples.filter(it => it.write_gap_ms > 0), lengths = blocked.map(it => it.write_gap_ms);
  const max = Math.max(...lengths), total = lengths.reduce((sum, ms) => sum + ms, 0);
  const bars = blocked.map(it => {
    const height = Math.max(BAR, HEIGHT * it.write_gap_ms / max);
    return svg("rect", { x: x(it) - BAR, y: HEIGHT - height, width: BAR, height }, svg("title", {}, span(it.write_gap_ms)));
  });
  return figure("gaps", "Write gaps", total ? [el("b", {}, span(total)), dim(" in total")] : el("b", {}, "none"), bars);
}

export function graphs(engine, samples) {
  if (!samples.length) return el("div", { class: "graphs dim" }, "No samples yet.");
  const end = samples.at(-1).at_unix_ms, length = Math.max(WINDOW_MIN_MS, end - samples[0].at_unix_ms);
  const x = sample => WIDTH * (1 - (end - sample.at_unix_ms) / length);
  return el("div", { class: "graphs" }, LINES[engine].map(it => line(samples, x, it)), gaps(samples, x),
    el("div", { class: "axis" }, dim(span(length) + " ago"), dim("now")));
}
