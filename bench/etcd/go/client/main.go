// Generates load with the etcd Go client as applications use it: each request has a deadline, so no
// two have the same headers. It prints "begin" after its warm-up, then its results as JSON.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The keys and values of requests.ts.
const manyKeys = 10_000

var value = strings.Repeat("v", 256)

type load struct {
	Kind                                 string
	Port, Connections, Streams, WarmUpMs int
	Seconds                              float64

	turn, failed atomic.Int64
	counting     atomic.Bool
	lock         sync.Mutex
	tookMs       []float64
}

func (l *load) request(client *clientv3.Client) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	key := fmt.Sprintf("k%07d", l.turn.Add(7919)%manyKeys)
	switch l.Kind {
	case "put":
		_, err = client.Put(ctx, key, value)
	case "txn":
		isThere := clientv3.Compare(clientv3.ModRevision(key), ">", 0)
		_, err = client.Txn(ctx).If(isThere).Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
	case "range":
		_, err = client.Get(ctx, key)
	default:
		log.Fatalf("there is no request %q", l.Kind)
	}
	return err
}

// Runs until the process exits.
func (l *load) caller(client *clientv3.Client) {
	for {
		begun := time.Now()
		if l.request(client) != nil {
			l.failed.Add(1)
		} else if l.counting.Load() {
			l.lock.Lock()
			l.tookMs = append(l.tookMs, time.Since(begun).Seconds()*1000)
			l.lock.Unlock()
		}
	}
}

func main() {
	var l load
	check(json.Unmarshal([]byte(os.Args[1]), &l))
	for range l.Connections {
		client, err := clientv3.NewFromURL(fmt.Sprintf("127.0.0.1:%d", l.Port))
		check(err)
		for range l.Streams {
			go l.caller(client)
		}
	}
	time.Sleep(time.Duration(l.WarmUpMs) * time.Millisecond)
	l.counting.Store(true)
	fmt.Println("begin")
	begun := time.Now()
	time.Sleep(time.Duration(l.Seconds * float64(time.Second)))
	l.lock.Lock()
	seconds, count := time.Since(begun).Seconds(), len(l.tookMs)
	if count == 0 {
		log.Fatal("no request was answered")
	}
	slices.Sort(l.tookMs)
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"count": count, "seconds": seconds, "failed": l.failed.Load(),
		"medianMs": l.tookMs[count/2], "p99Ms": l.tookMs[count*99/100],
	}))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
