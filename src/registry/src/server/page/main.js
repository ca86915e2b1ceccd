// Polls the registry and shows its tables. Data is inserted only as text nodes.

const POLL_MS = 2000;
const TIMEOUT_MS = 20000;
const TOKEN_KEY = "quorate-registry-token";
const TONES = { serving: "good", ready: "good", rolling_out: "busy", syncing: "busy", undeployed: "" };

const byId = (id) => document.getElementById(id);
const token = () => sessionStorage.getItem(TOKEN_KEY);
const time = (ms) => new Date(ms).toLocaleString();
const state = (name) => element("strong", [name.replaceAll("_", " ")], { className: TONES[name] ?? "bad" });
const button = (label, onclick) => element("button", [label], { onclick });

function element(tag, children, properties = {}) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}

function size(bytes) {
  const power = Math.min(3, Math.floor(Math.log2(bytes || 1) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB"][power]}`;
}

async function request(path, body) {
  const response = await fetch(`v1/${path}`, {
    method: body ? "POST" : "GET",
    headers: { Authorization: `Bearer ${token()}` },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  if (response.ok) return response.json();
  if (response.status === 401) sessionStorage.removeItem(TOKEN_KEY);
  const error = await response.json().catch(() => ({}));
  throw new Error(error.message ?? `HTTP ${response.status}`);
}

async function change(question, pool, model, action) {
  if (!confirm(question)) return;
  try {
    const id = crypto.getRandomValues(new Uint32Array(4)).join("-");
    await request(`pools/${pool}/models/${model}`, { ...action, request_id: id });
  } catch (error) {
    alert(`The request failed: ${error.message}`);
  }
  await refresh();
}

function deploy(pool, model, version) {
  return change(`Roll out version ${version} of ${model} to pool ${pool}?`, pool, model, { action: "deploy", version });
}

function rollbackButton({ pool, model, candidate, previous }) {
  const question = `Cancel the rollout of ${model} in pool ${pool}?`;
  if (candidate) return button("Cancel", () => change(question, pool, model, { action: "rollback" }));
  return previous ? button(`Roll back to ${previous}`, () => deploy(pool, model, previous)) : "";
}

function showTable(id, header, rows, emptyText) {
  const row = (tag, cells) => element("tr", cells.map((cell) => element(tag, [cell ?? "–"])));
  const table = element("table", [row("th", header), ...rows.map((cells) => row("td", cells))]);
  const content = rows.length ? table : element("p", [emptyText]);
  // Replacing an unchanged table would lose the focus and the selection.
  if (!content.isEqualNode(byId(id).firstChild)) byId(id).replaceChildren(content);
}

function podRow(pod) {
  const list = (entries, format) => Object.entries(entries).map(format).join(", ");
  const problem = (!pod.live && "not reporting") || (!pod.triton_up && "Triton down") || (!pod.ready && "not ready");
  return [
    pod.pool,
    pod.pod,
    state(problem || "ready"),
    list(pod.serving, ([model, version]) => `${model} ${version}`),
    list(pod.errors, ([model, failure]) => `${model}: ${failure.detail}`),
  ];
}

function versionRow(it) {
  const action = button("Deploy", () => deploy(byId("pool").value || "default", it.model, it.version));
  const digest = element("code", [it.digest.slice(0, 12)], { title: it.digest });
  return [it.model, it.version, digest, size(it.size), time(it.created_ms), it.author, it.pools.join(", "), action];
}

function show({ deployments, pods, events }, versions) {
  showTable(
    "deployments",
    ["Pool", "Model", "Version", "State", "Detail", "Action"],
    deployments.map((it) => [it.pool, it.model, it.stable, state(it.state), it.detail, rollbackButton(it)]),
    "No model is deployed.",
  );
  showTable("pods", ["Pool", "Pod", "State", "Serving", "Errors"], pods.map(podRow), "No syncer reports.");
  showTable(
    "versions",
    ["Model", "Version", "Digest", "Size", "Pushed", "By", "Pools", "Action"],
    versions.sort((a, b) => a.model.localeCompare(b.model) || b.version - a.version).map(versionRow),
    "No versions. Add one with: quorate model push NAME DIR",
  );
  const history = events.map((it) => [time(it.at_ms), it.pool, it.message, it.author]);
  showTable("events", ["Time", "Pool", "Event", "By"], history, "No events.");
  const select = byId("pool");
  for (const { pool } of [...pods, ...deployments]) {
    if (![...select.options].some((option) => option.value === pool)) select.add(new Option(pool));
  }
}

async function refresh() {
  if (token()) {
    let problem = "";
    try {
      show(...(await Promise.all([request("status"), request("versions")])));
    } catch (error) {
      problem = token() ? `Cannot refresh, retrying: ${error.message}` : "The token is not valid.";
    }
    byId("error").textContent = problem;
    byId("content").classList.toggle("stale", problem !== "");
  }
  byId("sign-in").hidden = Boolean(token());
  byId("content").hidden = byId("sign-out").hidden = !token();
}

async function poll() {
  await refresh();
  setTimeout(poll, POLL_MS);
}

byId("sign-in").onsubmit = (event) => {
  event.preventDefault();
  sessionStorage.setItem(TOKEN_KEY, byId("token").value.trim());
  event.target.reset();
  refresh();
};
byId("sign-out").onclick = () => {
  sessionStorage.removeItem(TOKEN_KEY);
  location.reload();
};
poll();
