// What applications do with go-redis; prints whatever they get.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sort"
	"time"

	"github.com/redis/go-redis/v9"
)

var ctx = context.Background()

func step(name string, action func() (any, error)) {
	fmt.Println(name)
	value, err := action()
	fmt.Printf("  %q %v %v\n", fmt.Sprint(value), err, errors.Is(err, redis.Nil))
}

// What each command of a pipeline got.
func each(commands []redis.Cmder, err error) (any, error) {
	var all []string
	for _, command := range commands {
		all = append(all, command.String())
	}
	return all, err
}

func values(r *redis.Client) {
	step("set", func() (any, error) { return r.Set(ctx, "go:a", "zwölf", time.Minute).Result() })
	step("get", func() (any, error) { return r.Get(ctx, "go:a").Result() })
	step("get nothing", func() (any, error) { return r.Get(ctx, "go:none").Result() })
	step("setnx", func() (any, error) { return r.SetNX(ctx, "go:a", 1, 0).Result() })
	step("getset", func() (any, error) { return r.SetArgs(ctx, "go:a", 2, redis.SetArgs{Get: true}).Result() })
	step("mset", func() (any, error) { return r.MSet(ctx, "go:1", 1, "go:2", 2, "go:3", 3).Result() })
	step("mget", func() (any, error) { return r.MGet(ctx, "go:3", "go:none", "go:1").Result() })
	step("del", func() (any, error) { return r.Del(ctx, "go:1", "go:2", "go:none").Result() })
	step("hash", func() (any, error) { return r.HSet(ctx, "go:h", map[string]any{"a": 1, "b": "x"}).Result() })
	step("hgetall", func() (any, error) { return r.HGetAll(ctx, "go:h").Result() })
	step("scan into", func() (any, error) {
		var into struct {
			A int    `redis:"a"`
			B string `redis:"b"`
		}
		err := r.HGetAll(ctx, "go:h").Scan(&into)
		return into, err
	})
	step("wrong type", func() (any, error) { return r.LPush(ctx, "go:h", 1).Result() })
	step("zset", func() (any, error) {
		return r.ZAdd(ctx, "go:z", redis.Z{Score: 1.5, Member: "a"}, redis.Z{Score: 2, Member: "b"}).Result()
	})
	step("zrange", func() (any, error) { return r.ZRangeWithScores(ctx, "go:z", 0, -1).Result() })
	step("ttl", func() (any, error) { return r.TTL(ctx, "go:h").Result() })
}

func together(r *redis.Client) {
	step("pipeline", func() (any, error) {
		return each(r.Pipelined(ctx, func(pipe redis.Pipeliner) error {
			for n := range 50 {
				pipe.IncrBy(ctx, fmt.Sprint("go:p", n%9), int64(n))
			}
			pipe.LPush(ctx, "go:p1", 1)
			pipe.Get(ctx, "go:p2")
			return nil
		}))
	})
	step("transaction", func() (any, error) {
		return each(r.TxPipelined(ctx, func(pipe redis.Pipeliner) error {
			pipe.Set(ctx, "{go}x", 1, 0)
			pipe.Incr(ctx, "{go}x")
			return nil
		}))
	})
	step("transaction with an error", func() (any, error) {
		return each(r.TxPipelined(ctx, func(pipe redis.Pipeliner) error {
			pipe.Set(ctx, "{go}x", 1, 0)
			pipe.Do(ctx, "GET")
			return nil
		}))
	})
	for _, meddles := range []bool{false, true} {
		step("watch", func() (any, error) {
			return nil, r.Watch(ctx, func(tx *redis.Tx) error {
				value, err := tx.Get(ctx, "{go}x").Int()
				if err != nil {
					return err
				}
				if meddles {
					r.Set(ctx, "{go}x", 9, 0)
				}
				_, err = tx.TxPipelined(ctx, func(pipe redis.Pipeliner) error {
					return pipe.Set(ctx, "{go}x", value*2, 0).Err()
				})
				return err
			}, "{go}x")
		})
	}
	script := redis.NewScript("return {KEYS[1], ARGV[1], redis.call('INCR', KEYS[1])}")
	step("script", func() (any, error) { return script.Run(ctx, r, []string{"go:s"}, "x").Result() })
	step("script again", func() (any, error) { return script.Run(ctx, r, []string{"go:s"}, "x").Result() })
}

func waiting(r *redis.Client) {
	step("queue", func() (any, error) {
		time.AfterFunc(200*time.Millisecond, func() { r.RPush(ctx, "go:q", "job") })
		return r.BLPop(ctx, 20*time.Second, "go:q").Result()
	})
	step("queue in vain", func() (any, error) { return r.BLPop(ctx, time.Second, "go:q").Result() })
	step("a deadline", func() (any, error) {
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		_, err := r.BLPop(short, 10*time.Second, "go:q").Result()
		return err != nil, nil
	})
	step("channels", func() (any, error) {
		listener := r.Subscribe(ctx, "go:news")
		defer listener.Close()
		if _, err := listener.Receive(ctx); err != nil {
			return nil, err
		}
		if err := listener.PSubscribe(ctx, "go:s*"); err != nil {
			return nil, err
		}
		if _, err := listener.Receive(ctx); err != nil {
			return nil, err
		}
		r.Publish(ctx, "go:news", "extra")
		r.Publish(ctx, "go:sport", "goal")
		one, err := listener.ReceiveMessage(ctx)
		if err != nil {
			return nil, err
		}
		other, err := listener.ReceiveMessage(ctx)
		return []any{one.String(), other.String(), other.Pattern}, err
	})
	step("stream", func() (any, error) {
		r.XAdd(ctx, &redis.XAddArgs{Stream: "go:x", ID: "1-1", Values: []string{"a", "1"}})
		r.XGroupCreate(ctx, "go:x", "workers", "0")
		return r.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "workers", Consumer: "w", Streams: []string{"go:x", ">"}}).Result()
	})
	step("scan", func() (any, error) {
		var found []string
		walk := r.Scan(ctx, 0, "go:p*", 3).Iterator()
		for walk.Next(ctx) {
			found = append(found, walk.Val())
		}
		sort.Strings(found)
		return found, walk.Err()
	})
	step("unknown", func() (any, error) { return r.Do(ctx, "NONSENSE", "a").Result() })
}

func main() {
	for _, protocol := range []int{2, 3} {
		fmt.Println("protocol", protocol)
		r := redis.NewClient(&redis.Options{
			Addr: os.Args[1] + ":" + os.Args[2], Protocol: protocol, ClientName: "app", MaxRetries: -1, ContextTimeoutEnabled: true,
		})
		if err := r.FlushAll(ctx).Err(); err != nil {
			panic(err)
		}
		values(r)
		together(r)
		waiting(r)
		r.Close()
	}
}
