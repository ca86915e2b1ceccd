// What applications do with ioredis and node-redis; prints whatever they get.
const Redis = require("ioredis");
const { createClient } = require("redis");

const [host, port] = [process.argv[2], Number(process.argv[3])];

const shown = (value) =>
  JSON.stringify(value, (_, it) => {
    if (it instanceof Error) return `${it.name}: ${it.message}`;
    if (it && it.type === "Buffer") return `bytes ${Buffer.from(it.data).toString("hex")}`;
    return it === undefined ? "undefined" : it;
  });

async function step(name, action) {
  console.log(name);
  try {
    console.log(" ", shown(await action()));
  } catch (error) {
    console.log("  error", error.name, error.message, shown(error.previousErrors || []));
  }
}

const next = (from, event) => new Promise((resolve) => from.once(event, (...it) => resolve(it)));

async function ioredis(options) {
  const redis = new Redis({ host, port, ...options });
  await redis.flushall();
  await step("set", () => redis.set("io:a", "zwölf", "EX", 100));
  await step("get", () => redis.get("io:a"));
  await step("buffer", async () => [await redis.set("io:b", Buffer.from([0, 255, 13, 10])), await redis.getBuffer("io:b")]);
  await step("at once", () => Promise.all([...Array(100).keys()].map((n) => redis.incrby(`io:n${n % 10}`, n))));
  await step("mset", async () => [await redis.mset({ "io:m1": 1, "io:m2": 2 }), await redis.mget("io:m2", "io:none", "io:m1")]);
  await step("hash", async () => [await redis.hset("io:h", { a: 1, b: 2 }), await redis.hgetall("io:h")]);
  await step("zset", async () => [await redis.zadd("io:z", 1, "a", 2, "b"), await redis.zrange("io:z", 0, -1, "WITHSCORES")]);
  await step("wrong type", () => redis.lpush("io:h", 1));
  await step("pipeline", () =>
    redis.pipeline().set("io:p1", 1).get("io:p1").lpush("io:p1", 1).get("io:p2").exec());
  await step("multi", () => redis.multi().set("{io}x", 1).incr("{io}x").get("{io}x").exec());
  // With auto-pipelining it waits for ever, at any server.
  if (!options.enableAutoPipelining) await step("multi, step by step", async () => {
    const said = [await redis.multi({ pipeline: false }), await redis.set("{io}y", 1), await redis.get("{io}y")];
    return [said, await redis.exec()];
  });
  await step("multi with an error", () => redis.multi().set("{io}x").get("{io}x").exec());
  await step("watch in vain", async () => {
    const other = redis.duplicate();
    await redis.watch("{io}x");
    await other.set("{io}x", 9);
    other.disconnect();
    return redis.multi().incr("{io}x").exec();
  });
  redis.defineCommand("both", { numberOfKeys: 2, lua: "return {redis.call('GET', KEYS[1]), redis.call('GET', KEYS[2]), ARGV[1]}" });
  await step("command of one's own", () => redis.both("{io}x", "{io}y", "z"));
  await step("the same in a pipeline", () => redis.pipeline().both("{io}x", "{io}y", "1").both("{io}x", "{io}y", "2").exec());
  await step("stream", async () => {
    const ids = [await redis.xadd("io:s", "1-1", "a", "1"), await redis.xadd("io:s", "2-1", "b", "2")];
    return [ids, await redis.xread("COUNT", 10, "BLOCK", 10, "STREAMS", "io:s", "1-1"), await redis.xrange("io:s", "-", "+")];
  });
  await step("queue", async () => {
    const waiting = redis.duplicate();
    const found = waiting.blpop("io:q", 20);
    await redis.rpush("io:q", "job");
    const got = await found;
    waiting.disconnect();
    return got;
  });
  await step("channels", async () => {
    const listener = redis.duplicate();
    const count = [await listener.subscribe("io:news", "io:more"), await listener.psubscribe("io:s*")];
    const [message, pattern] = [next(listener, "message"), next(listener, "pmessage")];
    await redis.publish("io:news", "extra");
    await redis.publish("io:sport", "goal");
    const got = [count, await message, await pattern, await listener.unsubscribe("io:news", "io:more")];
    listener.disconnect();
    return got;
  });
  await step("scan", async () => {
    const found = [];
    for await (const keys of redis.scanStream({ match: "io:n*", count: 3 })) found.push(...keys);
    return found.sort();
  });
  await step("hscan", async () => {
    const found = [];
    for await (const pairs of redis.hscanStream("io:h")) found.push(...pairs);
    return found;
  });
  await step("unknown", () => redis.call("NONSENSE", "a"));
  await step("quit", () => redis.quit());
}

async function nodeRedis(options) {
  const client = createClient({ socket: { host, port }, ...options });
  client.on("error", (error) => console.log("  client", error.name, error.message));
  await client.connect();
  const pool = await client.createPool().connect();
  await client.flushAll();
  await step("set", () => client.set("nr:a", "1", { expiration: { type: "EX", value: 100 }, condition: "NX" }));
  await step("at once", () => Promise.all([...Array(50).keys()].map((n) => client.incrBy(`nr:n${n % 7}`, n))));
  await step("hash", async () => [await client.hSet("nr:h", { a: 1, b: 2 }), await client.hGetAll("nr:h")]);
  await step("multi", () => client.multi().set("{nr}x", 1).incr("{nr}x").exec());
  await step("pipeline", () => client.multi().set("nr:y", 1).get("nr:n1").execAsPipeline());
  await step("watch in vain", () =>
    pool.execute(async (alone) => {
      await alone.watch("{nr}x");
      await client.set("{nr}x", 5);
      return alone.multi().incr("{nr}x").exec();
    }));
  await step("queue", async () => {
    const found = pool.execute((alone) => alone.blPop("nr:q", 20));
    await client.rPush("nr:q", "job");
    return found;
  });
  await step("script", () => client.eval("return {KEYS[1], ARGV[1]}", { keys: ["nr:k"], arguments: ["v"] }));
  await step("channels", async () => {
    const listener = client.duplicate();
    await listener.connect();
    const got = new Promise((resolve) => listener.subscribe("nr:news", (...it) => resolve(it)).then(() => client.publish("nr:news", "extra")));
    const said = await got;
    await listener.unsubscribe("nr:news");
    await listener.quit();
    return said;
  });
  await step("scan", async () => {
    const found = [];
    for await (const keys of client.scanIterator({ MATCH: "nr:n*", COUNT: 3 })) found.push(...keys);
    return found.sort();
  });
  await step("stream", async () => [await client.xAdd("nr:s", "1-1", { a: "1" }), await client.xRead({ key: "nr:s", id: "0" }, { BLOCK: 10 })]);
  await step("wrong type", () => client.lPush("nr:h", "1"));
  await pool.close();
  await step("quit", () => client.quit());
}

(async () => {
  for (const protocol of [2, 3]) {
    for (const options of [{}, { enableAutoPipelining: true, lazyConnect: true, connectionName: "app" }, { keyPrefix: "{mine}" }]) {
      console.log("ioredis", protocol, shown(options));
      await ioredis({ protocol, ...options });
    }
    console.log("node-redis", protocol);
    await nodeRedis({ RESP: protocol, name: "app", pingInterval: 1000 });
  }
})().catch((error) => {
  console.error(error);
  process.exitCode = 1;
});
