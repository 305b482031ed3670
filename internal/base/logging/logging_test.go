package logging

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// logged calls emit with a logger that writes to b, and flushes it.
func logged(b *bytes.Buffer, format string, level slog.Level, emit func(*slog.Logger)) {
	log := New(b, format, level)
	emit(log.Logger)
	log.output.Flush(time.Minute)
}

func TestLogFormats(t *testing.T) {
	emit := func(log *slog.Logger) {
		log.Debug("below the level")
		log.Info("lock lost", "key", "a b", "held_for", 1209400*time.Microsecond)
	}

	var b bytes.Buffer
	logged(&b, "json", slog.LevelInfo, emit)
	var line map[string]any
	if err := json.Unmarshal(b.Bytes(), &line); err != nil || line["msg"] != "lock lost" || line["key"] != "a b" || line["level"] != "INFO" || line["held_for"] != "1.209s" {
		t.Errorf("JSON line = %s, %v, want the message, level, key and a readable duration", &b, err)
	}

	b.Reset()
	logged(&b, "text", slog.LevelInfo, emit)
	if !strings.Contains(b.String(), `level=INFO msg="lock lost" key="a b" held_for=1.209s`) || strings.Contains(b.String(), "below") {
		t.Errorf("text log = %s, want only the info line", &b)
	}
}

func TestRepeatedWarningsAreThrottled(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		var out bytes.Buffer
		log := New(&out, "text", slog.LevelDebug)
		defer close(log.output.tasks)
		for range 1000 {
			log.Warn("request failed", "code", "store_unavailable")
			log.Error("lock lost")
		}
		synctest.Wait()
		if n, errors := strings.Count(out.String(), "request failed"), strings.Count(out.String(), "lock lost"); n != throttleLimit || errors != 1000 {
			t.Errorf("%d warnings, want %d; %d errors, want all", n, throttleLimit, errors)
		}
		time.Sleep(throttleWindow)
		log.Warn("request failed")
		synctest.Wait()
		if !strings.Contains(out.String(), "left_out_before=990") {
			t.Errorf("log = %s, want left_out_before=990", &out)
		}
	})
}

// blockedWriter blocks all writes until open is closed.
type blockedWriter struct {
	open chan struct{}
	text bytes.Buffer
}

func (s *blockedWriter) Write(p []byte) (int, error) {
	<-s.open
	return s.text.Write(p)
}

func TestLoggingNeverBlocks(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		out := &blockedWriter{open: make(chan struct{})}
		log := New(out, "text", slog.LevelInfo)
		defer close(log.output.tasks)
		const more = 1000
		for i := range asyncQueueSize + more {
			log.Error("lock lost", "i", i)
		}
		before := time.Now()
		log.output.Flush(time.Second)
		if waited := time.Since(before); waited != time.Second {
			t.Errorf("flush of a blocked log took %v, want 1s", waited)
		}
		close(out.open)
		synctest.Wait()
		written := strings.Split(strings.TrimSuffix(out.text.String(), "\n"), "\n")
		kept := len(written) - 1
		if kept < asyncQueueSize {
			t.Errorf("%d lines were kept, want at least %d", kept, asyncQueueSize)
		}
		if want := fmt.Sprintf(" lines=%d", asyncQueueSize+more-kept); !strings.HasSuffix(written[kept], want) {
			t.Errorf("last line = %s, want it to end with%s", written[kept], want)
		}
	})
}

func TestNothingIsWrittenAfterLastLine(t *testing.T) {
	var out bytes.Buffer
	w := NewAsyncWriter(&out, func(int64) {})
	fmt.Fprintln(w, "first")
	w.writeLast([]byte("last\n"))
	fmt.Fprintln(w, "late")
	w.Flush(time.Minute)

	if got, want := out.String(), "first\nlast\n"; got != want {
		t.Errorf("output = %q, want %q", got, want)
	}
}
