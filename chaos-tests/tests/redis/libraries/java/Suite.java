// What applications do with Jedis; prints whatever they get.

import java.util.*;
import java.util.concurrent.*;
import redis.clients.jedis.*;
import redis.clients.jedis.exceptions.JedisException;
import redis.clients.jedis.params.*;
import redis.clients.jedis.resps.*;

public final class Suite {
  private static final ScheduledExecutorService LATER = Executors.newScheduledThreadPool(1);

  private static String shown(Object value) {
    if (value instanceof byte[] bytes) return "bytes " + HexFormat.of().formatHex(bytes);
    if (value instanceof Map<?, ?> map) return new TreeMap<>(map).toString();
    if (value instanceof Set<?> set) return new TreeSet<>(set).toString();
    if (value instanceof List<?> list) return list.stream().map(Suite::shown).toList().toString();
    return String.valueOf(value);
  }

  private static void step(String name, Callable<Object> action) {
    System.out.println(name);
    try {
      System.out.println("  " + shown(action.call()));
    } catch (Exception error) {
      System.out.println("  error " + error.getClass().getSimpleName() + " " + error.getMessage());
    }
  }

  private static void values(RedisClient jedis) {
    step("set", () -> jedis.set("j:a", "zwölf", SetParams.setParams().ex(100).nx()));
    step("get", () -> List.of(jedis.get("j:a"), jedis.exists("j:a")));
    step("bytes", () -> List.of(jedis.set("j:b".getBytes(), new byte[] {0, -1, 13, 10}), jedis.get("j:b".getBytes())));
    step("mset", () -> List.of(jedis.mset("j:1", "1", "j:2", "2"), jedis.mget("j:2", "j:none", "j:1"), jedis.del("j:1", "j:2")));
    step("hash", () -> List.of(jedis.hset("j:h", Map.of("a", "1", "b", "2")), jedis.hgetAll("j:h")));
    step("list", () -> List.of(jedis.rpush("j:l", "a", "b", "c"), jedis.lrange("j:l", 0, -1), jedis.lpop("j:l")));
    step("zset", () -> List.of(jedis.zadd("j:z", Map.of("a", 1.5, "b", 2.0)), jedis.zrangeWithScores("j:z", 0, -1)));
    step("wrong type", () -> jedis.incr("j:h"));
    step("stream", () -> {
      StreamEntryID id = jedis.xadd("j:x", Map.of("a", "1"), XAddParams.xAddParams().id("1-1"));
      jedis.xgroupCreate("j:x", "workers", new StreamEntryID("0-0"), false);
      var read = jedis.xreadGroup("workers", "w", XReadGroupParams.xReadGroupParams().count(5), Map.of("j:x", StreamEntryID.XREADGROUP_UNDELIVERED_ENTRY));
      return List.of(id, read, jedis.xack("j:x", "workers", id));
    });
    step("script", () -> jedis.eval("return {KEYS[1], ARGV[1]}", List.of("j:k"), List.of("v")));
    step("script by digest", () -> jedis.evalsha(jedis.scriptLoad("return KEYS[1]", "j:k"), List.of("j:k"), List.of()));
    step("unknown digest", () -> jedis.evalsha("0".repeat(40), List.of("j:k"), List.of()));
  }

  private static void together(RedisClient jedis) {
    step("pipeline", () -> {
      try (var pipeline = jedis.pipelined()) {
        for (int n = 0; n < 50; n++) pipeline.incrBy("j:p" + n % 9, n);
        pipeline.lpush("j:p1", "x");
        return pipeline.syncAndReturnAll().toString();
      }
    });
    step("transaction", () -> {
      try (var transaction = jedis.multi()) {
        transaction.set("{j}x", "1");
        transaction.incr("{j}x");
        return transaction.exec();
      }
    });
    for (boolean meddles : new boolean[] {false, true}) {
      step("watch", () -> {
        try (var transaction = jedis.transaction(false)) {
          transaction.watch("{j}x");
          if (meddles) jedis.set("{j}x", "9");
          transaction.multi();
          transaction.incr("{j}x");
          return transaction.exec();
        }
      });
    }
  }

  private static void waiting(RedisClient jedis, Jedis alone) {
    step("queue", () -> {
      LATER.schedule(() -> jedis.rpush("j:q", "job"), 200, TimeUnit.MILLISECONDS);
      return jedis.blpop(20, "j:q");
    });
    step("queue in vain", () -> jedis.blpop(0.1, "j:q"));
    step("channels", () -> {
      List<String> got = new ArrayList<>();
      alone.subscribe(new JedisPubSub() {
        @Override public void onSubscribe(String channel, int count) {
          got.add(channel + count);
          LATER.execute(() -> jedis.publish("j:news", "extra"));
        }
        @Override public void onMessage(String channel, String message) {
          got.add(channel + message);
          unsubscribe();
        }
        @Override public void onUnsubscribe(String channel, int count) { got.add(channel + count); }
      }, "j:news");
      return got;
    });
    step("after the channels", () -> List.of(alone.ping(), alone.select(0), alone.clientSetname("me"), alone.clientGetname()));
    step("scan", () -> {
      Set<String> found = new TreeSet<>();
      String cursor = ScanParams.SCAN_POINTER_START;
      do {
        ScanResult<String> result = jedis.scan(cursor, new ScanParams().match("j:p*").count(3));
        found.addAll(result.getResult());
        cursor = result.getCursor();
      } while (!cursor.equals(ScanParams.SCAN_POINTER_START));
      return found;
    });
  }

  public static void main(String[] args) {
    HostAndPort server = new HostAndPort(args[0], Integer.parseInt(args[1]));
    for (RedisProtocol protocol : new RedisProtocol[] {null, RedisProtocol.RESP3}) {
      System.out.println("protocol " + protocol);
      // Without a protocol and negotiation, it sends no HELLO and speaks RESP2.
      var config = DefaultJedisClientConfig.builder().clientName("app").protocol(protocol).autoNegotiateProtocol(false).build();
      try (RedisClient jedis = RedisClient.builder().hostAndPort(server).clientConfig(config).build();
          Jedis alone = new Jedis(server, config)) {
        jedis.flushAll();
        values(jedis);
        together(jedis);
        waiting(jedis, alone);
      } catch (JedisException error) {
        System.out.println("  error " + error.getMessage());
      }
    }
    LATER.shutdown();
  }
}
