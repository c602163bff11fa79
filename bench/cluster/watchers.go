package main

import (
	"context"
	"strings"
	"sync"

	"go.etcd.io/etcd/clientv3"
)

// watchers are many watchers of one prefix that share one client. They run until the program ends.
type watchers struct {
	count int
	told  sync.WaitGroup
}

func (all *watchers) begin(endpoint string, count int) int {
	client := connected(endpoint)
	all.count = count
	begun := sync.WaitGroup{}
	begun.Add(count)
	for at := 0; at < count; at++ {
		changes := client.Watch(
			context.Background(), "watched/", clientv3.WithPrefix(), clientv3.WithCreatedNotify(),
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

// change makes one change at a time, each after all watchers have received the previous change.
func (all *watchers) change(client *clientv3.Client, asked question) measured {
	value := strings.Repeat("Z", asked.Bytes)
	return round(asked, func(int) error {
		all.told.Add(all.count)
		_, err := client.Put(context.Background(), "watched/key", value)
		if err == nil {
			all.told.Wait()
		}
		return err
	})
}
