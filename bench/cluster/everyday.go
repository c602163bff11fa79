package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"strings"

	"go.etcd.io/etcd/clientv3"
)

var web = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}}

func keyAt(at int) string { return fmt.Sprintf("key-%05d", at) }

func coldKeyAt(at int) string { return fmt.Sprintf("old-%06d", at) }

// httpGet asks Sealog's gateway if the question names one, and etcd's gateway otherwise.
func httpGet(endpoint string, asked question, key string) error {
	var request *http.Request
	if asked.Url == "" {
		body := `{"key":"` + base64.StdEncoding.EncodeToString([]byte(key)) + `"}`
		request, _ = http.NewRequest("POST", endpoint+"/v3/kv/range", strings.NewReader(body))
	} else {
		request, _ = http.NewRequest("GET", asked.Url+"/v1/keys/"+key, nil)
		request.Header.Set("authorization", "Bearer "+asked.Token)
	}
	response, err := web.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	if response.StatusCode != 200 {
		return errors.New(response.Status)
	}
	return err
}

func modify(client *clientv3.Client, key string, value string) error {
	read, err := client.Get(context.Background(), key)
	if err != nil {
		return err
	}
	for entries := read.Kvs; ; {
		var revision int64
		if len(entries) > 0 {
			revision = entries[0].ModRevision
		}
		done, err := client.Txn(context.Background()).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
			Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
		if err != nil || done.Succeeded {
			return err
		}
		entries = done.Responses[0].GetResponseRange().Kvs
	}
}

// putUnderLease grants a lease, puts a key under it, and revokes it.
func putUnderLease(client *clientv3.Client, key string, value string) error {
	ctx := context.Background()
	lease, err := client.Grant(ctx, 60)
	if err != nil {
		return err
	}
	if _, err = client.Put(ctx, key, value, clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	_, err = client.Revoke(ctx, lease.ID)
	return err
}

// everyday makes the calls of EverydayCallers.ts.
func everyday(clients []*clientv3.Client, asked question) measured {
	ctx := context.Background()
	value := strings.Repeat("Z", asked.Bytes)
	return round(asked, func(caller int) (err error) {
		client := clients[caller%len(clients)]
		key, call := keyAt(rand.Intn(asked.KeyCount)), asked.Call
		if call == "some-ttl" && rand.Intn(20) == 0 {
			call = "ttl"
		}
		if call == "mixed" {
			call = [2]string{"put", "txn-get"}[rand.Intn(2)]
		}
		switch call {
		case "txn-read":
			get := func() clientv3.Op { return clientv3.OpGet(keyAt(rand.Intn(asked.KeyCount))) }
			_, err = client.Txn(ctx).Then(get(), get(), get(), get()).Commit()
		case "fill":
			for at := caller; at < asked.KeyCount && err == nil; at += asked.Callers {
				_, err = client.Put(ctx, keyAt(at), value)
			}
		case "fill-cold":
			for first := 100 * caller; first < asked.ColdKeyCount && err == nil; first += 100 * asked.Callers {
				puts := make([]clientv3.Op, 100)
				for at := range puts {
					puts[at] = clientv3.OpPut(coldKeyAt(first+at), value)
				}
				_, err = client.Txn(ctx).Then(puts...).Commit()
			}
		case "put", "some-ttl":
			_, err = client.Put(ctx, key, value)
		case "get", "get-expiry":
			_, err = client.Get(ctx, key)
		case "http-get":
			err = httpGet(client.Endpoints()[0], asked, key)
		case "modify":
			err = modify(client, fmt.Sprint("doc/", caller, "-", rand.Intn(100)), value)
		case "limiter":
			err = modify(client, fmt.Sprint("limit/", caller, "-", rand.Intn(100)), value[:100])
		case "contended":
			err = modify(client, "doc/one", value)
		case "ttl":
			// A lifetime of its own needs a lease of its own.
			lease, failure := client.Grant(ctx, 3600)
			if failure != nil {
				return failure
			}
			_, err = client.Put(ctx, "ttl/"+key, value, clientv3.WithLease(lease.ID))
		case "lease":
			err = putUnderLease(client, fmt.Sprint("held/", caller), value)
		case "txn-get":
			_, err = client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), ">", 0)).
				Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
		case "range":
			first := rand.Intn(asked.KeyCount - 100)
			_, err = client.Get(ctx, keyAt(first), clientv3.WithRange(keyAt(first+100)))
		case "range-cold":
			first := rand.Intn(asked.ColdKeyCount - 100)
			_, err = client.Get(ctx, coldKeyAt(first), clientv3.WithRange(coldKeyAt(first+100)))
		default:
			panic(call)
		}
		return err
	})
}
