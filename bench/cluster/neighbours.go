package main

import (
	"context"
	"fmt"
	"math"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

// disturbance is the result of one row of Neighbours.ts.
type disturbance struct {
	P99       float64 `json:"p99Millis"`
	Longest   float64 `json:"longestMillis"`
	LostLocks int     `json:"lostLocks"`
	LostTerms uint64  `json:"lostTerms"`
	Seconds   float64 `json:"seconds"`
	Errors    int32   `json:"errors"`
}

// each runs work for the numbers below count, with `width` callers.
func each(count int, width int, work func(at int)) {
	var callers sync.WaitGroup
	next := int32(-1)
	for caller := 0; caller < width; caller++ {
		callers.Add(1)
		go func() {
			defer callers.Done()
			for at := int(atomic.AddInt32(&next, 1)); at < count; at = int(atomic.AddInt32(&next, 1)) {
				work(at)
			}
		}()
	}
	callers.Wait()
}

// prepareBurst does what Bursts.ts does, and returns the start of the burst and its work.
func prepareBurst(client *clientv3.Client, asked question, isOk func(error) bool) (time.Time, func()) {
	ctx, prefix, count := context.Background(), asked.Call+"/", asked.Count
	putAll := func(part int, size int, lease clientv3.LeaseID) {
		puts := make([]clientv3.Op, size)
		for at := range puts {
			puts[at] = clientv3.OpPut(fmt.Sprint(prefix, part, "/", at), "1", clientv3.WithLease(lease))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		isOk(err)
	}
	grant := func(seconds float64) clientv3.LeaseID {
		if lease, err := client.Grant(ctx, int64(math.Ceil(seconds))); isOk(err) {
			return lease.ID
		}
		return clientv3.NoLease
	}
	switch asked.Call {
	case "transactions":
		return time.Now(), func() { each(count, count, func(at int) { putAll(at, 128, clientv3.NoLease) }) }
	case "revocations":
		leases := make([]clientv3.LeaseID, count)
		each(count, 1, func(at int) { leases[at] = grant(3600) })
		each(10*count, 8, func(part int) { putAll(part, 100, leases[part%count]) })
		return time.Now(), func() {
			each(count, count, func(at int) {
				_, err := client.Revoke(ctx, leases[at])
				isOk(err)
			})
		}
	}
	// A lifetime of its own needs a lease of its own.
	start := time.Now().Add(time.Duration(asked.Seconds * float64(time.Second)))
	each(count, 256, func(at int) {
		putAll(at, 1, grant(time.Until(start).Seconds()+float64(at)*asked.GapMillis/1000))
	})
	if time.Until(start) < time.Second {
		isOk(context.DeadlineExceeded)
	}
	return start, func() {
		for {
			page, err := client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithLimit(1))
			if !isOk(err) || len(page.Kvs) == 0 {
				return
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
}

// neighbours runs one burst beside a bystander, which has its own client, as in Bystander.ts.
func neighbours(client *clientv3.Client, asked question) (found disturbance) {
	ctx, endpoint := context.Background(), client.Endpoints()[0]
	isOk := func(err error) bool {
		if err != nil {
			atomic.AddInt32(&found.Errors, 1)
		}
		return err == nil
	}
	start, burst := prepareBurst(client, asked, isOk)
	time.Sleep(time.Until(start) - time.Second)
	bystander := connected(endpoint)
	defer bystander.Close()
	before, err := bystander.Put(ctx, "config", "1")
	if !isOk(err) {
		return
	}
	session, err := concurrency.NewSession(bystander, concurrency.WithTTL(5))
	if !isOk(err) {
		return
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, "job")
	isOk(mutex.Lock(ctx))

	var isOver int32
	go func() {
		time.Sleep(time.Second)
		begun := time.Now()
		burst()
		found.Seconds = time.Since(begun).Seconds()
		time.Sleep(time.Second)
		atomic.StoreInt32(&isOver, 1)
	}()
	millis := []float64{}
	for ; atomic.LoadInt32(&isOver) == 0; time.Sleep(5 * time.Millisecond) {
		sentAt := time.Now()
		_, err := bystander.Get(ctx, "config")
		isOk(err)
		millis = append(millis, millisSince(sentAt))
	}
	sort.Float64s(millis)
	found.P99, found.Longest = millis[int(0.99*float64(len(millis)-1))], millis[len(millis)-1]

	after, err := bystander.Txn(ctx).If(mutex.IsOwner()).Commit()
	if !isOk(err) {
		return
	}
	found.LostTerms = after.Header.RaftTerm - before.Header.RaftTerm
	select {
	case <-session.Done():
		found.LostLocks = 1
	default:
		if !after.Succeeded {
			found.LostLocks = 1
		}
	}
	return
}
