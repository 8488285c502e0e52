package main

import (
	"context"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1]})
	for message := range client.Subscribe(context.Background(), "news").Channel() {
		fmt.Println(message.Payload)
	}
}
