// The confirmation dialog. It submits only the request whose dry run it shows.

import { byId, dim, el, render, rich, show } from "./dom.js";
import { title } from "./format.js";
import { Refusal } from "./supervisors.js";

const TYPING_PAUSE_MS = 300;

function control({ name, type, options, required, placeholder }) {
  if (options) return el("select", { name, required }, options.map(([value, text]) => new Option(text, value)));
  return el("input", { name, type, required, placeholder, min: type === "number" && 0, autocomplete: "off" });
}

function showError(error, unanswered) {
  render("error", error && rich(error instanceof Refusal ? `${error.message}; ${error.hint}` : unanswered));
  show("error", error);
}

export class Dialog {
  /** `onDone(operation, cluster, reply)` follows each successful request. */
  constructor(supervisors, onDone) {
    this.supervisors = supervisors;
    this.onDone = onDone;
    // Replaced at every edit, so that the reply to an earlier dry run is ignored.
    this.request = null;
    byId("fields").addEventListener("input", () => this.schedulePreview(TYPING_PAUSE_MS));
    byId("again").addEventListener("click", () => this.schedulePreview(0));
    byId("confirm").addEventListener("click", () => this.confirm());
    byId("close").addEventListener("click", () => this.close());
    byId("operation").addEventListener("submit", event => event.preventDefault());
  }

  open(operation, cluster, job) {
    this.target = { operation, cluster, path: operation.path.replace("{id}", job) };
    this.fields = (operation.fields?.(cluster) ?? []).map(field => ({ ...field, control: control(field) }));
    byId("fields").replaceChildren(...this.fields.map(it =>
      it.type === "checkbox" ? el("label", { class: "check" }, it.control, it.label) : el("label", {}, it.label, it.control)));
    render("dialog-title", operation.label, job && " " + job, cluster.name && ": " + title(cluster.engine, cluster.name));
    render("about", operation.about);
    render("confirm", operation.confirm ?? operation.label);
    byId("why").value = "";
    this.setBusy(false);
    this.schedulePreview(0);
    byId("dialog").showModal();
  }

  close() {
    this.request = null;
    byId("dialog").close();
    for (const id of ["dialog-title", "fields", "preview", "error"]) render(id);
  }

  setBusy(busy) {
    for (const id of ["fields", "again", "confirm"]) byId(id).disabled = busy;
  }

  values() {
    const given = this.fields.filter(it => it.type === "checkbox" ? it.control.checked : it.control.value.trim());
    return Object.fromEntries(given.map(it => [it.name, it.type === "checkbox" || (it.parse ?? String)(it.control.value.trim())]));
  }

  schedulePreview(delay) {
    const { operation, cluster } = this.target, values = this.values();
    const body = { ...operation.body?.(values) ?? values, cluster: operation.wholeTier ? undefined : cluster.name };
    // A second click after a lost reply reuses the key, and so starts no second job.
    const request = this.request = { ...this.target, body, key: crypto.randomUUID() };
    const isComplete = byId("operation").checkValidity();
    byId("confirm").disabled = true;
    showError(null);
    render("preview", dim(isComplete ? "Planning…" : "Complete the form to see the plan."));
    if (isComplete) setTimeout(() => request === this.request && this.preview(request), delay);
  }

  async preview(request) {
    try {
      const steps = request.operation.effect ? [request.operation.effect(request.body)] : await this.dryRun(request);
      if (request !== this.request) return;
      render("preview", el("b", {}, "Plan"),
        el("ul", {}, (steps.length ? steps : ["there is nothing to do at present"]).map(step => el("li", {}, rich(step)))));
      byId("confirm").disabled = false;
    } catch (error) {
      if (request !== this.request) return;
      render("preview", dim("No plan."));
      showError(error, "The leader did not answer. Nothing was changed.");
    }
  }

  async dryRun({ operation, path, body }) {
    const reply = await this.supervisors.change(path, { ...body, why: "preview", dry_run: true });
    Object.assign(body, operation.pin?.(reply));
    return operation.preview?.(reply) ?? reply.plan ?? [reply.effect];
  }

  async confirm() {
    const request = this.request, why = byId("why").value.trim() || "no reason given";
    this.setBusy(true);
    try {
      const reply = await this.supervisors.change(request.path, { ...request.body, why }, request.key);
      if (request === this.request) this.close();
      this.onDone(request.operation, request.cluster, reply);
    } catch (error) {
      if (request !== this.request) return;
      showError(error, "The leader did not answer. Check the events before you repeat the request.");
      this.setBusy(false);
    }
  }
}
