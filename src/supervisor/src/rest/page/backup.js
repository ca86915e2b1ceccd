// The card for backups: restorable windows, archive lag and the last drill.

import { dim, el, hostName, rich, state, table } from "./dom.js";
import { ENGINES, span, time } from "./format.js";
import { buttons } from "./operations.js";

const optionalTime = millis => millis === null ? "–" : time(millis);

function drill(last) {
  if (!last) return "No restore drill has run.";
  return last.succeeded ? `The last restore drill passed at ${time(last.succeeded_unix_ms)}.`
    : [el("b", { class: "bad" }, "The last restore drill failed"), ": ", rich(last.detail)];
}

export function backupCard(summary, caller) {
  const { paused, status } = summary;
  const rows = status.clusters.map(it => [
    el("b", {}, `${ENGINES[it.engine]} ${it.cluster}`), it.backups, optionalTime(it.last_backup_unix_ms),
    optionalTime(it.restorable_from_unix_ms), optionalTime(it.restorable_to_unix_ms), span(it.archive_lag_ms),
  ]);
  return el("section", { class: "card", id: "cluster-" + summary.name },
    el("div", { class: "title" }, el("h2", {}, "Backups"), state(summary.state), buttons(summary, caller)),
    el("div", {},
      status.connected ? ["Worker ", el("b", {}, status.worker), status.host && [" on ", hostName(status.host)], " writes to ", el("code", {}, status.repository), ". "]
        : [el("b", { class: "bad" }, "No backup worker is connected. "), status.host && ["The last one ran on ", hostName(status.host), ". "]],
      status.next_backup_unix_ms !== null && `The next backup is due at ${time(status.next_backup_unix_ms)}. `,
      drill(status.last_drill),
      paused && el("div", { class: "banner" }, `The schedule was paused by ${paused.by} at ${time(paused.at_unix_ms)}: ${paused.why}`)),
    rows.length ? table(["Cluster", "Backups", "Newest", "Restorable from", "Restorable to", "Archive lag"], rows, "wide")
      : dim("The repository has not been read yet."));
}
