package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect(expected string, actual any) {
	if fmt.Sprint(actual) != expected {
		log.Panicf("%v is not %s", actual, expected)
	}
}

// After a refused connection, go-redis reloads the slots in the background. Commands fail until it
// has finished. The deadline is far below the interval of the periodic reload, which is 60 s.
func waitForPrimary(ctx context.Context, client *redis.ClusterClient) {
	for deadline := time.Now().Add(10 * time.Second); ; {
		count, err := client.Exists(ctx, "commands").Result()
		if !errors.Is(err, syscall.ECONNREFUSED) || time.Now().After(deadline) {
			must(count, err)
			return
		}
		log.Print(err)
	}
}

func runRound(ctx context.Context, client *redis.ClusterClient, round string) {
	waitForPrimary(ctx, client)
	expect(round, must(client.Incr(ctx, "commands").Result()))
	expect(round, must(client.Get(ctx, "commands").Result()))

	transaction := client.TxPipeline()
	a, b := transaction.Incr(ctx, "{tag}a"), transaction.Incr(ctx, "{tag}b")
	must(transaction.Exec(ctx))
	expect(round, a.Val())
	expect(round, b.Val())

	script := redis.NewScript("return redis.call('INCR', KEYS[1])")
	expect(round, must(script.Run(ctx, client, []string{"scripts"}).Result()))

	subscriber := client.SSubscribe(ctx, "round-"+round)
	defer subscriber.Close()
	must(subscriber.Receive(ctx))
	must(client.SPublish(ctx, "round-"+round, "hello").Result())
	expect("hello", must(subscriber.ReceiveMessage(ctx)).Payload)
}

func main() {
	var addresses []string
	for _, port := range os.Args[1:] {
		addresses = append(addresses, "127.0.0.1:"+port)
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addresses})
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		runRound(context.Background(), client, input.Text())
		fmt.Println("ok")
	}
}
