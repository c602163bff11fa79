package main

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"go.etcd.io/etcd/clientv3"
)

// watchers are many watchers that are divided among prefixes and clients. They run until the program ends.
type watchers struct {
	count       int
	perKey      int
	changeCount int
	told        sync.WaitGroup
}

func (all *watchers) begin(endpoint string, asked question) int {
	count := asked.Callers
	clients := make([]*clientv3.Client, asked.ConnectionCount)
	for at := range clients {
		clients[at] = connected(endpoint)
	}
	all.count, all.perKey = count, asked.WatchersPerKey
	begun := sync.WaitGroup{}
	begun.Add(count)
	for at := 0; at < count; at++ {
		prefix := fmt.Sprintf("watched/%d/", at/all.perKey)
		changes := clients[at%len(clients)].Watch(
			context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify(),
		)
		go func() {
			<-changes
			begun.Done()
			for response := range changes {
				for range response.Events {
					all.told.Done()
				}
			}
		}()
	}
	begun.Wait()
	return count
}

// change makes one change at a time, each after all its watchers have received the previous change.
func (all *watchers) change(client *clientv3.Client, asked question) measured {
	value := strings.Repeat("Z", asked.Bytes)
	return round(asked, func(int) error {
		all.told.Add(all.perKey)
		key := fmt.Sprintf("watched/%d/key", all.changeCount%(all.count/all.perKey))
		all.changeCount++
		_, err := client.Put(context.Background(), key, value)
		if err == nil {
			all.told.Wait()
		}
		return err
	})
}
