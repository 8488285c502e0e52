// After each push, this client reads the list's length through its cache.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/redis/rueidis"
)

// An invalidation can use another connection than its write, and a failover can delay it.
const staleLimit = 10 * time.Second

var background = context.Background()

func connect() rueidis.Client {
	options := rueidis.MustParseURL(os.Getenv("REDIS_URL"))
	if hosts := os.Getenv("SENTINELS"); hosts != "" {
		options.InitAddress = strings.Split(strings.ReplaceAll(hosts, ",", ":26379,")+":26379", ",")
		options.Sentinel = rueidis.SentinelOption{MasterSet: "mymaster", Password: options.Password}
	}
	client, err := rueidis.NewClient(options)
	if err != nil {
		panic(err)
	}
	return client
}

func awaitLength(client rueidis.Client, key string, length int64) error {
	for start := time.Now(); time.Since(start) < staleLimit; time.Sleep(time.Millisecond) {
		cached, err := client.DoCache(background, client.B().Llen().Key(key).Cache(), time.Hour).AsInt64()
		if err != nil {
			return fmt.Errorf("failed read: %w", err)
		}
		if cached == length {
			return nil
		}
	}
	return fmt.Errorf("failed read: the cache is stale after %v", staleLimit)
}

func pushOrPop(client rueidis.Client, line string) (string, error) {
	key, number, isPush := strings.Cut(line, " ")
	if !isPush {
		return client.Do(background, client.B().Lpop().Key(key).Build()).ToString()
	}
	length, err := client.Do(background, client.B().Rpush().Key(key).Element(number).Build()).AsInt64()
	// The length of the queue alternates, so a stale one could be right by chance.
	if err != nil || strings.HasSuffix(key, ":queue") {
		return "", err
	}
	return "", awaitLength(client, key, length)
}

func main() {
	client := connect()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if element, err := pushOrPop(client, lines.Text()); err != nil && !rueidis.IsRedisNil(err) {
			fmt.Println(err)
		} else {
			fmt.Println("ok", element)
		}
	}
}
