// Package messages tests the deduplication of messages by ID.
package messages

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

const (
	messages  = 100_000
	consumers = 16
)

// Each message is delivered to two sidecars at about the same time. The first attempt at
// every hundredth message fails, and its consumer tries again.
func TestEachMessageIsHandledOnce(t *testing.T) {
	redis := redistest.Start(t)
	var sidecars [2]*sidecartest.Process
	for i := range sidecars {
		sidecars[i] = sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+redis.Addr(), fmt.Sprint("HOLDER=shop/consumer-", i))
	}
	before := usedMemory(t, redis)

	var deliveries atomic.Int64
	attempts := make([]atomic.Int32, messages)
	successes := make([]atomic.Int32, messages)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: consumers}}

	var all sync.WaitGroup
	for range consumers {
		all.Go(func() {
			for n := deliveries.Add(1) - 1; n < 2*messages && !t.Failed(); n = deliveries.Add(1) - 1 {
				id := n / 2
				url := fmt.Sprintf("%s/locks/orders?id=%036d", sidecars[n%2].URL, id)
				err := consume(client, url, func() bool {
					if attempts[id].Add(1) == 1 && id%100 == 0 {
						return false
					}
					successes[id].Add(1)
					return true
				})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()

	for id := range successes {
		if got := successes[id].Load(); got != 1 {
			t.Fatalf("message %d was handled %d times, want once", id, got)
		}
	}
	t.Logf("Redis uses %d bytes per message, including the queues of the last minute", (usedMemory(t, redis)-before)/messages)
}

// consume calls handle until the message is done.
func consume(client *http.Client, url string, handle func() (succeeded bool)) error {
	for {
		response, body, err := send(client, http.MethodPost, url+"&wait=1m")
		switch {
		case err != nil:
			return err
		case strings.Contains(body, `"code":"done"`):
			return nil
		case response.StatusCode != http.StatusCreated:
			return fmt.Errorf("POST %s = %s, want a grant or the code done", url, body)
		}

		succeeded := handle()
		release := fmt.Sprintf("%s&done=%t&fencing_token=%s", url, succeeded, response.Header.Get("Lock-Fencing-Token"))
		response, body, err = send(client, http.MethodDelete, release)
		switch {
		case err != nil:
			return err
		case response.StatusCode != http.StatusNoContent:
			return fmt.Errorf("DELETE %s = %s, want 204", release, body)
		case succeeded:
			return nil
		}
	}
}

func send(client *http.Client, method, url string) (*http.Response, string, error) {
	request, err := http.NewRequest(method, url, nil)
	if err != nil {
		return nil, "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	return response, string(body), err
}

func usedMemory(t *testing.T, redis *redistest.Server) int {
	t.Helper()
	info := fmt.Sprint(redis.Do("INFO", "memory"))
	match := regexp.MustCompile(`used_memory:(\d+)`).FindStringSubmatch(info)
	if match == nil {
		t.Fatalf("INFO memory = %q, want used_memory", info)
	}

	bytes, _ := strconv.Atoi(match[1])
	return bytes
}
