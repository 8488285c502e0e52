package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	requestTimeout = 5 * time.Second
	fillBatch      = 100 // Puts per transaction. etcd allows 128.
)

type settings struct {
	endpoints  []string
	clients    int
	get        bool
	keys       int
	valueBytes int
	warmup     time.Duration
	duration   time.Duration
	json       string
}

type stats struct {
	latencies []time.Duration
	total     int
	errors    int
	lastError error
}

// subcommands lists the client modes. Any other arguments start the etcd server.
var subcommands = map[string]func(settings) error{"ready": ready, "fill": fill, "load": load}

func parse(subcommand string, arguments []string) (settings, error) {
	var s settings
	flags := flag.NewFlagSet(subcommand, flag.ContinueOnError)
	endpoints := flags.String("endpoints", "", "comma-separated host:port of the members")
	flags.IntVar(&s.clients, "clients", 50, "clients, with one request in flight each")
	flags.BoolVar(&s.get, "get", false, "linearizable gets instead of puts")
	flags.IntVar(&s.keys, "keys", 100000, "number of keys")
	flags.IntVar(&s.valueBytes, "value-bytes", 100, "value size in bytes")
	flags.DurationVar(&s.warmup, "warmup", time.Second, "warmup duration")
	flags.DurationVar(&s.duration, "duration", 5*time.Second, "measurement duration")
	flags.StringVar(&s.json, "json", "", "output file (default: stdout)")
	if err := flags.Parse(arguments); err != nil {
		return s, err
	}
	if *endpoints == "" || s.clients < 1 || s.keys < 1 || s.valueBytes < 0 {
		return s, errors.New("--endpoints is missing, or a number is out of range")
	}
	s.endpoints = strings.Split(*endpoints, ",")
	return s, nil
}

func run(subcommand string, arguments []string) error {
	s, err := parse(subcommand, arguments)
	if err != nil {
		return err
	}
	return subcommands[subcommand](s)
}

// findLeader polls the endpoints until one reports that it is the leader.
func findLeader(endpoints []string) (string, error) {
	deadline := time.Now().Add(2 * time.Minute)
	for time.Now().Before(deadline) {
		for _, endpoint := range endpoints {
			if isLeader(endpoint) {
				return endpoint, nil
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	return "", errors.New("timed out waiting for a leader")
}

func isLeader(endpoint string) bool {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return false
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	status, err := client.Status(ctx, endpoint)
	return err == nil && status.Leader != 0 && status.Leader == status.Header.MemberId
}

// ready waits until there is a leader.
func ready(s settings) error {
	_, err := findLeader(s.endpoints)
	return err
}

// fill writes every key once.
func fill(s settings) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: s.endpoints})
	if err != nil {
		return err
	}
	defer client.Close()
	value := makeValue(s.valueBytes)
	for first := 0; first < s.keys; first += fillBatch {
		var puts []clientv3.Op
		for key := first; key < min(first+fillBatch, s.keys); key++ {
			puts = append(puts, clientv3.OpPut(makeKey(key), value))
		}
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		_, err := client.Txn(ctx).Then(puts...).Commit()
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func makeKey(number int) string { return fmt.Sprintf("key:%012d", number) }

func makeValue(size int) string {
	value := make([]byte, size)
	for i := range value {
		value[i] = byte('a' + i%26)
	}
	return string(value)
}

// runClient runs one closed-loop client and records latencies between from and to.
func runClient(s settings, client *clientv3.Client, seed int64, from, to time.Time) stats {
	var t stats
	var err error
	random := rand.New(rand.NewSource(seed))
	value := makeValue(s.valueBytes)
	for time.Now().Before(to) {
		key := makeKey(random.Intn(s.keys))
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		start := time.Now()
		if s.get {
			_, err = client.Get(ctx, key)
		} else {
			_, err = client.Put(ctx, key, value)
		}
		end := time.Now()
		cancel()
		if err != nil {
			t.errors++
			t.lastError = err
			continue
		}
		t.total++
		if !start.Before(from) && end.Before(to) {
			t.latencies = append(t.latencies, end.Sub(start))
		}
	}
	return t
}

func load(s settings) error {
	leader, err := findLeader(s.endpoints)
	if err != nil {
		return err
	}
	// The generator competes with the members for the CPU. One shared connection and less frequent
	// garbage collection reduce the CPU time per request of all processes by about a quarter.
	debug.SetGCPercent(400)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{leader}})
	if err != nil {
		return err
	}
	defer client.Close()
	from := time.Now().Add(s.warmup)
	to := from.Add(s.duration)
	perClient := make([]stats, s.clients)
	var all sync.WaitGroup
	for i := range perClient {
		all.Add(1)
		go func() {
			defer all.Done()
			perClient[i] = runClient(s, client, int64(i), from, to)
		}()
	}
	all.Wait()
	return report(s, perClient)
}

// report writes the results in a subset of kv_bench's JSON format.
func report(s settings, perClient []stats) error {
	var all stats
	for _, t := range perClient {
		all.latencies = append(all.latencies, t.latencies...)
		all.total += t.total
		all.errors += t.errors
		if t.lastError != nil {
			all.lastError = t.lastError
		}
	}
	if len(all.latencies) == 0 {
		return fmt.Errorf("no request completed: %w", all.lastError)
	}
	slices.Sort(all.latencies)
	micros := map[string]float64{}
	for name, quantile := range map[string]float64{"p50": 0.5, "p90": 0.9, "p99": 0.99, "p99.9": 0.999, "max": 1} {
		at := int(quantile * float64(len(all.latencies)-1))
		micros[name] = float64(all.latencies[at].Nanoseconds()) / 1e3
	}
	text, err := json.Marshal(map[string]any{
		"operations":            len(all.latencies),
		"operations_in_all":     all.total,
		"seconds":               s.duration.Seconds(),
		"operations_per_second": float64(len(all.latencies)) / s.duration.Seconds(),
		"errors":                all.errors,
		"latency_us":            micros,
	})
	if err != nil {
		return err
	}
	if s.json == "" {
		fmt.Println(string(text))
		return nil
	}
	return os.WriteFile(s.json, text, 0o644)
}
