// Talks to the supervisors: first to the one that the page came from, and to another one as soon as that is lost.

// A supervisor that hangs must not leave an old picture standing.
const ANSWER_MS = 1500;
const CHANGE_MS = 30000;
// An election takes less than these tries together.
const TRIES = 20;
const RETRY_MS = 250;

/** An answer that says no. */
export class Refusal extends Error {
  constructor(status, body) {
    super(body.message || "the supervisor answered " + status);
    this.status = status;
    this.code = body.code;
    this.hint = body.hint || "";
    this.leader = body.leader_api;
  }
}

const decides = view => view.from_leader && view.overview?.quorum;
const base = url => url.replace(/\/+$/, "");

export class Supervisors {
  constructor(home) {
    this.at = home;
    this.names = new Map([[home, "this supervisor"]]);
    this.token = "";
    this.seeking = null;
  }

  name(at = this.at) { return this.names.get(at); }
  others() { return [...this.names.keys()].filter(it => it !== this.at); }

  async ask(at, path, body, key) {
    const headers = { Authorization: "Bearer " + this.token };
    if (body) headers["Content-Type"] = "application/json";
    if (key) headers["Idempotency-Key"] = key;
    const signal = AbortSignal.timeout(body ? CHANGE_MS : ANSWER_MS);
    const answer = await fetch(at + path, { method: body ? "POST" : "GET", headers, body: body && JSON.stringify(body), signal, cache: "no-store" });
    if (answer.ok) return answer;
    throw new Refusal(answer.status, await answer.json().catch(() => ({})));
  }

  async read(path, at = this.at) { return (await this.ask(at, path)).json(); }

  /** Reads from the leader if this supervisor redirects there. Null on any failure. */
  optional(path) {
    return this.read(path).catch(error => error.leader ? this.read(path, base(error.leader)) : null).catch(() => null);
  }

  /** The status as this supervisor sees it; looks for a better informed one meanwhile. */
  async status() {
    const view = await this.read("/v1/status");
    for (const it of view.overview.supervisors) this.names.set(base(it.api), it.id);
    this.names.set(this.at, view.answered_by);
    // The leader sees more, and one that is cut off sees nothing.
    if (!decides(view)) this.seek(decides).catch(() => {});
    return view;
  }

  /** Goes over to the first of the others whose status satisfies `wanted`. Those older than 0.2.0 have no overview. */
  seek(wanted = view => view.overview) {
    const visit = async at => {
      if (!wanted(await this.read("/v1/status", at))) throw new Error("no better than this one");
      return at;
    };
    this.seeking ??= Promise.any(this.others().map(visit)).then(at => { this.at = at; }).finally(() => { this.seeking = null; });
    return this.seeking;
  }

  /** Asks the leader for a change, and again during an election: those refusals say that nothing was done. */
  async change(path, body, key) {
    for (let tries = 1, at = this.at; ; tries++) {
      try {
        return await (await this.ask(at, path, body, key)).json();
      } catch (error) {
        if (tries === TRIES || !["not_leader", "no_quorum"].includes(error.code)) throw error;
        if (!error.leader || tries > 1) await new Promise(resolve => setTimeout(resolve, RETRY_MS));
        at = error.leader ? base(error.leader) : this.at;
      }
    }
  }

  /** Calls `each` with every event after `next`, until the connection ends: at once when the supervisor dies. */
  async follow(next, each, signal) {
    const headers = { Authorization: "Bearer " + this.token };
    const answer = await fetch(this.at + "/v1/events/stream?after=" + next, { headers, signal });
    if (!answer.ok) return;
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = "";;) {
      const { value, done } = await reader.read();
      if (done) return;
      const lines = (rest + value).split("\n");
      rest = lines.pop();
      const events = lines.filter(line => line.startsWith("data:")).map(line => JSON.parse(line.slice(5)));
      events.filter(it => it.index).forEach(each);
    }
  }
}
