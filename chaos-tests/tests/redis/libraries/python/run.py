"""What applications do with redis-py; prints whatever they get. Keys that belong together share a tag in braces."""

import sys
import threading

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

host, port = sys.argv[1], int(sys.argv[2])


def step(name, action):
    print(name)
    try:
        print(" ", repr(action()))
    except (redis.RedisError, AssertionError) as error:
        print("  error", type(error).__name__, error)


def values(r):
    step("set", lambda: r.set("py:a", "zwölf", ex=100))
    step("get", lambda: r.get("py:a"))
    step("bytes", lambda: (r.set("py:b", bytes(range(256))), r.getrange("py:b", 250, -1)))
    step("getdel", lambda: (r.getdel("py:a"), r.get("py:a")))
    step("set nx get", lambda: (r.set("py:c", 1, nx=True), r.set("py:c", 2, nx=True), r.set("py:c", 3, get=True)))
    step("incr", lambda: (r.incrby("py:n", 5), r.decr("py:n"), r.incrbyfloat("py:n", 0.5)))
    step("wrong type", lambda: r.lpush("py:n", 1))
    step("ttl", lambda: (r.expire("py:n", 100), r.ttl("py:n") in (99, 100), r.persist("py:n"), r.ttl("py:n")))
    step("mset", lambda: r.mset({f"py:m{n}": n for n in range(50)}))
    step("mget", lambda: r.mget([f"py:m{n}" for n in range(52)]))
    step("delete", lambda: r.delete(*[f"py:m{n}" for n in range(25)]))
    step("bits", lambda: (r.setbit("py:bits", 7, 1), r.bitcount("py:bits"), r.bitfield("py:bits").get("u4", 4).execute()))


def collections(r):
    step("hash", lambda: r.hset("py:h", mapping={"a": 1, "b": "zwei", "c": b"\x00\xff"}))
    step("hgetall", lambda: sorted(r.hgetall("py:h").items()))
    step("hmget", lambda: (r.hmget("py:h", "a", "none"), r.hincrby("py:h", "a", 4), r.hdel("py:h", "b", "none")))
    step("list", lambda: (r.rpush("py:l", *range(10)), r.lrange("py:l", 2, 4), r.lpop("py:l", 2), r.lpos("py:l", "5")))
    step("set", lambda: (r.sadd("{py}s", *"abc"), r.sadd("{py}t", *"bcd"), sorted(r.sinter("{py}s", "{py}t"))))
    step("zset", lambda: r.zadd("py:z", {"one": 1, "two": 2.5, "three": float("inf")}))
    step("zrange", lambda: (r.zrange("py:z", 0, -1, withscores=True), r.zscore("py:z", "two"), r.zrank("py:z", "none")))
    step("zpop", lambda: (r.zpopmin("py:z"), r.zrangebyscore("py:z", 2, "+inf"), r.zadd("py:z", {"two": 1}, incr=True)))
    step("geo", lambda: (r.geoadd("py:g", (13.361389, 38.115556, "Palermo")), r.geohash("py:g", "Palermo")))
    step("hyperloglog", lambda: (r.pfadd("py:p", *range(100)), r.pfcount("py:p")))
    step("sort", lambda: (r.rpush("py:u", 3, 1, 2), r.sort("py:u", desc=True)))


def streams(r):
    step("xadd", lambda: [r.xadd("py:x", {"n": n}, id=f"{n}-1") for n in range(1, 6)])
    step("group", lambda: r.xgroup_create("py:x", "workers", id="0"))
    step("group again", lambda: r.xgroup_create("py:x", "workers", id="0"))
    step("xreadgroup", lambda: r.xreadgroup("workers", "w1", {"py:x": ">"}, count=3, block=1000))
    step("xack", lambda: (r.xack("py:x", "workers", "1-1"), r.xpending("py:x", "workers")))
    step("xautoclaim", lambda: r.xautoclaim("py:x", "workers", "w2", min_idle_time=0, start_id="0"))
    step("xread", lambda: r.xread({"py:x": "4-1"}, block=10))
    step("xread nothing", lambda: r.xread({"py:x": "9-1"}, block=10))
    step("xinfo", lambda: r.xinfo_groups("py:x")[0]["pending"])


def together(r):
    def pipeline():
        with r.pipeline(transaction=False) as pipe:
            for n in range(200):
                pipe.set(f"py:pipe{n}", n).get(f"py:pipe{n}")
            pipe.lpush("py:pipe0", 1)
            return pipe.execute(raise_on_error=False)

    step("pipeline", pipeline)

    def transaction():
        with r.pipeline() as pipe:
            return pipe.set("{py}one", 1).incr("{py}one").get("{py}one").hgetall("{py}none").execute()

    step("transaction", transaction)

    def refused():
        with r.pipeline() as pipe:
            return pipe.set("{py}one", 1).execute_command("NONSENSE", "{py}one").execute()

    step("transaction with an error", refused)

    def doubled(pipe):
        value = int(pipe.get("{py}one"))
        pipe.multi()
        pipe.set("{py}one", value * 2)

    step("watch", lambda: r.transaction(doubled, "{py}one"))

    def meddled():
        with r.pipeline() as pipe:
            pipe.watch("{py}one")
            r.set("{py}one", 7)
            pipe.multi()
            pipe.incr("{py}one")
            return pipe.execute()

    step("watch in vain", meddled)


def programs(r):
    script = r.register_script("return {KEYS[1], ARGV[1], redis.call('INCR', KEYS[1])}")
    step("script", lambda: (script(keys=["py:script"], args=["x"]), script(keys=["py:script"], args=["y"])))
    step("script fails", lambda: r.eval("return redis.error_reply('MINE failed')", 1, "py:script"))
    library = "#!lua name=pylib\nredis.register_function('pyadd', function(k, a) return redis.call('INCRBY', k[1], a[1]) end)"
    step("function", lambda: (r.function_load(library, replace=True), r.fcall("pyadd", 1, "py:f", 5)))
    step("function gone", lambda: (r.function_delete("pylib"), r.fcall("pyadd", 1, "py:f", 5)))

    def locked():
        with r.lock("py:lock", timeout=10) as lock:
            return lock.owned(), r.lock("py:lock").acquire(blocking=False), lock.extend(5)

    step("lock", locked)
    step("lock is free", lambda: r.exists("py:lock"))


def waiting(r):
    def pushed():
        timer = threading.Timer(0.2, lambda: r.rpush("py:queue", "job"))
        timer.start()
        found = r.blpop(["py:queue"], timeout=20)
        timer.join()
        return found

    step("blpop", pushed)
    step("blpop in vain", lambda: r.blpop(["py:queue"], timeout=0.1))
    step("blmove", lambda: (r.rpush("{py}from", "x"), r.blmove("{py}from", "{py}to", 1), r.lrange("{py}to", 0, -1)))

    def channel():
        with r.pubsub() as listener:
            listener.subscribe("py:news")
            listener.psubscribe("py:s*")
            got = [listener.get_message(timeout=20) for _ in range(2)]
            r.publish("py:news", "extra")
            r.publish("py:sport", "goal")
            return got + [listener.get_message(timeout=20) for _ in range(2)] + [listener.ping()]

    step("channels", channel)


def walks(r):
    step("scan", lambda: sorted(r.scan_iter("py:pipe*", count=7)))
    step("scan by type", lambda: sorted(r.scan_iter("py:*", _type="hash")))
    step("hscan", lambda: sorted(r.hscan_iter("py:h")))
    step("sscan, zscan", lambda: (sorted(r.sscan_iter("{py}s")), sorted(r.zscan_iter("py:z"))))
    step("keys", lambda: len(r.keys("py:*")))
    step("large", lambda: (r.set("py:large", b"x" * 5_000_000), len(r.get("py:large")), r.unlink("py:large")))
    step("dump", lambda: r.restore("py:copy", 0, r.dump("py:l"), replace=True))
    step("unknown", lambda: r.execute_command("NONSENSE", "a"))
    step("client", lambda: (r.client_setname("me"), r.client_getname(), r.ping(), r.echo("x"), r.time()[0] > 0))
    step("arguments", lambda: r.execute_command("GET"))


for protocol in (2, 3):
    for decode in (False, True):
        print("protocol", protocol, decode)
        client = redis.Redis(
            host, port, protocol=protocol, decode_responses=decode, encoding_errors="replace", retry=Retry(NoBackoff(), 0),
            socket_timeout=None,
        )
        client.flushall()
        for part in (values, collections, streams, together, programs, waiting, walks):
            part(client)
        client.close()
