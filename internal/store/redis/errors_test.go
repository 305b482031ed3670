package redis

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestClassifyErrorReplies(t *testing.T) {
	const redis6 = "ERR Error running script (call to f_6b1bf486): @user_script:12: @user_script: 12: "
	for _, tc := range []struct {
		reply              string
		reason             store.Reason
		certain, reconnect bool
	}{
		{"READONLY You can't write against a read only replica.", store.ReasonUnavailable, certain, true},
		{redis6 + "-READONLY You can't write against a read only replica.", store.ReasonUnavailable, certain, true},
		{"OOM command not allowed when used memory > 'maxmemory'.", store.ReasonWriteRefused, certain, false},
		{redis6 + "-OOM command not allowed when used memory > 'maxmemory'.", store.ReasonWriteRefused, certain, false},
		{redis6 + "Unknown Redis command called from Lua script", store.ReasonFailed, uncertain, false},
		{"ERR max number of clients reached", store.ReasonUnavailable, certain, false},
		{"BUSY Redis is busy running a script.", store.ReasonBusy, certain, false},
		{"BUSYKEY Target key name already exists.", store.ReasonFailed, uncertain, false},
		{"WRONGPASS invalid username-password pair or user is disabled.", store.ReasonAuthFailed, certain, true},
		{"ERR WRONGPASS invalid username-password pair", store.ReasonAuthFailed, certain, true},
		{"ERR NOAUTH Authentication required.", store.ReasonAuthFailed, certain, true},
		{"NOPERM this user has no permissions to run the 'evalsha' command", store.ReasonAuthFailed, certain, false},
		{"ERR The user executing the script can't run this command", store.ReasonAuthFailed, certain, false},
		{"ERR unknown command 'evalsha', with args beginning with: 'ls1/pod/TOKEN'", store.ReasonFailed, certain, false},
		{"ERR something else", store.ReasonFailed, uncertain, false},
	} {
		if got, want := classify(tc.reply), (errorClass{tc.reason, tc.certain, tc.reconnect}); got != want {
			t.Errorf("classify(%q) = %+v, want %+v", tc.reply, got, want)
		}
	}
}

func TestErrorsDoNotQuoteTokens(t *testing.T) {
	for _, err := range []error{
		replyError("ERR unknown command 'evalsha', with args beginning with: 'ls1/pod/TOKEN'"),
		errors.New(`redis: can't parse reply "ls1/pod/TOKEN"`),
	} {
		if got := storeError(err).Error(); strings.Contains(got, "TOKEN") {
			t.Errorf("error = %q, want no token in it", got)
		}
	}
}

// failingReader accepts a request, and then fails instead of returning the reply.
type failingReader struct {
	net.Conn
	fail func() error
}

func (c failingReader) Write(p []byte) (int, error) { return len(p), nil }
func (c failingReader) Read([]byte) (int, error)    { return 0, c.fail() }

// go-redis decides how it wraps these errors, so they pass through a real client.
func TestNoFailureOfASentRequestIsCertain(t *testing.T) {
	for _, cause := range []error{os.ErrDeadlineExceeded, syscall.ETIMEDOUT, syscall.ECONNRESET, net.ErrClosed} {
		for _, canceled := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()

			options := clientOptions("unused")
			options.ReadTimeout = time.Hour // the socket gets the context's deadline
			options.Dialer = func(context.Context, string, string) (net.Conn, error) {
				conn, _ := net.Pipe()
				return failingReader{conn, func() error {
					if canceled {
						cancel()
					}
					return &net.OpError{Op: "read", Net: "tcp", Err: cause}
				}}, nil
			}
			client := goredis.NewClient(options)
			defer client.Close()
			client.AddHook(skipHello{})

			err := client.Do(ctx, "PING").Err()
			verify.Error(t, err, cause)
			if got := storeError(err); store.IsCertain(got) {
				t.Errorf("storeError(%q) = %q and certain, want an unknown outcome", err, got)
			}
		}
	}
}
