package goredis_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/goredis"
	"github.com/stint-go/stint/strict"
)

// This example counts a strict limit in the Redis server that a service already uses.
func Example() {
	options, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		log.Fatal(err)
	}
	rdb := redis.NewClient(options)
	defer rdb.Close()

	client, err := goredis.New(rdb)
	if err != nil {
		log.Fatal(err)
	}
	store, err := strict.New(client, nil)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	if err := store.Ping(ctx); err != nil {
		log.Fatal(err)
	}
	node, err := stint.Open(stint.Config{Strict: store})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(ctx)

	exports := node.Limiter(stint.PerDay(100).WithMode(stint.Strict).WithName("exports"))
	fmt.Println(exports.Allow("acme").Remaining)
}
