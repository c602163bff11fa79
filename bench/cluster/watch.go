package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// told records when each put was sent, answered and seen by the watcher, in milliseconds since the first put.
type told struct {
	Asked    []float64 `json:"askedAt"`
	Answered []float64 `json:"answeredAt"`
	Told     []float64 `json:"toldAt"`
	Errors   int       `json:"errors"`
}

// events sends puts at a fixed rate without waiting for answers, and watches them with a separate client.
func events(endpoint string, asked question) told {
	writer, reader := connected(endpoint), connected(endpoint)
	defer writer.Close()
	defer reader.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	changes := reader.Watch(ctx, "event/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-changes
	count := int(asked.Seconds * float64(asked.PerSecond))
	found := told{make([]float64, count), make([]float64, count), make([]float64, count), 0}
	failures := make([]error, count)
	begun := time.Now()
	var all sync.WaitGroup
	all.Add(count + 1)
	go func() {
		defer all.Done()
		for heard := 0; heard < count; {
			response, isOpen := <-changes
			if !isOpen {
				return
			}
			for _, event := range response.Events {
				var at int
				fmt.Sscanf(string(event.Kv.Key), "event/%d", &at)
				found.Told[at] = millisSince(begun)
				heard++
			}
		}
	}()
	value := strings.Repeat("Z", asked.Bytes)
	for at := 0; at < count; time.Sleep(time.Millisecond) {
		due := 1 + int(time.Since(begun).Seconds()*float64(asked.PerSecond))
		for ; at < count && at < due; at++ {
			found.Asked[at] = millisSince(begun)
			go func(at int) {
				defer all.Done()
				_, failures[at] = writer.Put(ctx, fmt.Sprintf("event/%d", at), value)
				found.Answered[at] = millisSince(begun)
			}(at)
		}
	}
	all.Wait()
	for _, failure := range failures {
		if failure != nil {
			found.Errors++
		}
	}
	return found
}
