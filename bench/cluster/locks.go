package main

import (
	"context"
	"errors"
	"sync/atomic"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

var errTwo = errors.New("two have the lock")

// locks runs contenders for one lock. Each has its own client and session, like a separate process.
func locks(endpoint string, asked question) measured {
	clients := make([]*clientv3.Client, asked.Callers)
	sessions := make([]*concurrency.Session, asked.Callers)
	for at := range sessions {
		clients[at] = connected(endpoint)
		session, err := concurrency.NewSession(clients[at], concurrency.WithTTL(10))
		if err != nil {
			panic(err)
		}
		sessions[at] = session
	}
	var inside int32
	found := round(asked, func(caller int) error {
		mutex := concurrency.NewMutex(sessions[caller], "lock")
		if err := mutex.Lock(context.Background()); err != nil {
			return err
		}
		isAlone := atomic.AddInt32(&inside, 1) == 1
		atomic.AddInt32(&inside, -1)
		if err := mutex.Unlock(context.Background()); err != nil {
			return err
		}
		if !isAlone {
			return errTwo
		}
		return nil
	})
	for at := range sessions {
		sessions[at].Close()
		clients[at].Close()
	}
	return found
}
