package main

import (
	"context"
	"fmt"
	"math/rand"
	"sort"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
)

type measured struct {
	Calls     int     `json:"calls"`
	PerSecond float64 `json:"perSecond"`
	P50       float64 `json:"p50Millis"`
	P99       float64 `json:"p99Millis"`
	Errors    int     `json:"errors"`
}

// round runs the requested number of callers. Each calls again as soon as it is answered.
func round(asked question, call func(caller int) error) measured {
	begun := time.Now()
	until := begun.Add(time.Duration(asked.Seconds * float64(time.Second)))
	millis := make([][]float64, asked.Callers)
	errors := make([]int, asked.Callers)
	var callers sync.WaitGroup
	for at := 0; at < asked.Callers; at++ {
		callers.Add(1)
		go func(at int) {
			defer callers.Done()
			for time.Now().Before(until) {
				if asked.PauseMillis > 0 {
					time.Sleep(time.Duration(rand.ExpFloat64() * asked.PauseMillis * 1e6))
				}
				askedAt := time.Now()
				if err := call(at); err != nil {
					errors[at]++
				} else {
					millis[at] = append(millis[at], millisSince(askedAt))
				}
			}
		}(at)
	}
	callers.Wait()
	seconds := time.Since(begun).Seconds()
	all := []float64{}
	failed := 0
	for at := range millis {
		all = append(all, millis[at]...)
		failed += errors[at]
	}
	sort.Float64s(all)
	below := func(share float64) float64 {
		if len(all) == 0 {
			return 0
		}
		return all[int(share*float64(len(all)-1))]
	}
	return measured{len(all), float64(len(all)) / seconds, below(0.5), below(0.99), failed}
}

func millisSince(moment time.Time) float64 {
	return float64(time.Since(moment).Microseconds()) / 1000
}

func ask(client *clientv3.Client, operation string, key string, value string) error {
	ctx := context.Background()
	var err error
	switch operation {
	case "put":
		_, err = client.Put(ctx, key, value)
	case "get":
		_, err = client.Get(ctx, key)
	default:
		_, err = client.Get(ctx, key, clientv3.WithSerializable())
	}
	return err
}

// load sends puts and gets for random keys. The callers are divided among the clients.
func load(clients []*clientv3.Client, asked question) measured {
	value := strings.Repeat("Z", asked.Bytes)
	numbers := make([]*rand.Rand, asked.Callers)
	for at := range numbers {
		numbers[at] = rand.New(rand.NewSource(rand.Int63()))
	}
	return round(asked, func(caller int) error {
		operation := asked.Operation
		if operation == "mix" {
			operation = [2]string{"put", "get"}[numbers[caller].Intn(2)]
		}
		key := fmt.Sprintf("key-%d", numbers[caller].Intn(asked.KeyCount))
		return ask(clients[caller%len(clients)], operation, key, value)
	})
}
