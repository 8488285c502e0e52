package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"
)

func setUserTimeout(_, _ string, connection syscall.RawConn) error {
	return connection.Control(func(fd uintptr) {
		unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 15000)
	})
}

func connect() *redis.Client {
	options, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		panic(err)
	}
	if hosts := os.Getenv("SENTINELS"); hosts != "" {
		return redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName:       "mymaster",
			SentinelAddrs:    strings.Split(strings.ReplaceAll(hosts, ",", ":26379,")+":26379", ","),
			SentinelPassword: options.Password,
			Password:         options.Password,
		})
	}
	if os.Getenv("TIMEOUTS") != "" {
		options.Dialer = (&net.Dialer{Timeout: 2 * time.Second, Control: setUserTimeout}).DialContext
	}
	return redis.NewClient(options)
}

func main() {
	client, background := connect(), context.Background()
	if os.Args[1] == "subscribe" {
		for message := range client.Subscribe(background, "news").Channel() {
			fmt.Println(message.Payload)
		}
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var element string
		var err error
		if key, number, isPush := strings.Cut(lines.Text(), " "); isPush {
			err = client.RPush(background, key, number).Err()
		} else {
			element, err = client.LPop(background, key).Result()
		}
		if err != nil && err != redis.Nil {
			fmt.Println(err)
		} else {
			fmt.Println("ok", element)
		}
	}
}
