package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"os"
	"strings"
)

// A folder holds as many secrets as one range of Sealog returns.
const folderSize = 100

// vaultCalls returns a function that makes the calls of Vault.ts, over connections that it keeps open.
func vaultCalls(authorityFile string) func(asked question) interface{} {
	authority, _ := os.ReadFile(authorityFile)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	config := &tls.Config{RootCAs: roots}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024, TLSClientConfig: config}}
	return func(asked question) interface{} {
		send := func(method string, path string, body string) ([]byte, error) {
			request, _ := http.NewRequest(method, asked.Url+"/v1/kv/"+path, strings.NewReader(body))
			request.Header.Set("x-vault-token", asked.Token)
			response, err := client.Do(request)
			if err != nil {
				return nil, err
			}
			defer response.Body.Close()
			if response.StatusCode >= 300 {
				return nil, errors.New(response.Status)
			}
			return io.ReadAll(response.Body)
		}
		pathOf := func(at int) string { return fmt.Sprint(at/folderSize, "/", keyAt(at)) }
		secret := `{"value":"` + strings.Repeat("Z", asked.Bytes) + `"}`
		return round(asked, func(caller int) (err error) {
			switch at := rand.Intn(asked.KeyCount); asked.Call {
			case "fill":
				for at = caller; at < asked.KeyCount && err == nil; at += asked.Callers {
					_, err = send("PUT", pathOf(at), secret)
				}
			case "put":
				_, err = send("PUT", pathOf(at), secret)
			case "get":
				_, err = send("GET", pathOf(at), "")
			case "range":
				err = readFolder(send, fmt.Sprint(at/folderSize, "/"))
			default:
				panic(asked.Call)
			}
			return err
		})
	}
}

// readFolder lists the folder, and reads all its secrets at once, because Vault has no call for both.
func readFolder(send func(string, string, string) ([]byte, error), folder string) error {
	text, err := send("LIST", folder, "")
	var listing struct{ Data struct{ Keys []string } }
	if err != nil || json.Unmarshal(text, &listing) != nil || len(listing.Data.Keys) != folderSize {
		return fmt.Errorf("the folder is incomplete: %v", err)
	}
	outcomes := make(chan error)
	for _, key := range listing.Data.Keys {
		go func(key string) { _, failure := send("GET", folder+key, ""); outcomes <- failure }(key)
	}
	for range listing.Data.Keys {
		if failure := <-outcomes; failure != nil {
			err = failure
		}
	}
	return err
}
