// A value that rueidis holds in its own memory is dropped when it is written through another node.
package main

import (
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"kvcluster/tests/applications/turns"
)

const patience = 10 * time.Second

func connect(port string) rueidis.Client {
	// Left to itself it would take the nodes for a sharded cluster, and talk to the leader alone.
	options := rueidis.ClientOption{InitAddress: []string{"127.0.0.1:" + port}, ForceSingleClient: true}
	client, err := rueidis.NewClient(options)
	if err != nil {
		panic(err)
	}
	return client
}

// set repeats the write until its outcome is known.
func set(writer rueidis.Client, key, value string) {
	for {
		err := writer.Do(turns.Background, writer.B().Set().Key(key).Value(value).Build()).Error()
		if err == nil {
			return
		}
		if !turns.IsOfTheCluster(err) {
			panic(err)
		}
	}
}

// comes reads until the cache itself answers with the value.
func comes(reader rueidis.Client, key, value string) bool {
	for began := time.Now(); time.Since(began) < patience; time.Sleep(time.Millisecond) {
		result := reader.DoCache(turns.Background, reader.B().Get().Key(key).Cache(), time.Hour)
		if got, _ := result.ToString(); got == value && result.IsCacheHit() {
			return true
		}
	}
	return false
}

func main() {
	reader, writer := connect(os.Args[1]), connect(os.Args[2])
	var keys, stale atomic.Int64
	renew := func(key, value string) bool {
		set(writer, key, value)
		fresh := comes(reader, key, value)
		if !fresh {
			stale.Add(1)
		}
		return fresh
	}
	renew("early", "old")
	turns.OverAKilledLeader(func() bool {
		key := fmt.Sprint("key:", keys.Add(1))
		return renew(key, "old") && renew(key, "new")
	})
	renew("early", "new") // it was cached under the old leader
	turns.Check(stale.Load() == 0, fmt.Sprintf("%d cached values replaced, %d stayed stale", keys.Load()+1, stale.Load()))
}
