package logging

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Each message is logged at most throttleLimit times per throttleWindow.
const (
	throttleWindow = time.Second
	throttleLimit  = 10
)

// throttleHandler limits repeated info and warning records, such as one per
// request during a store outage. Errors and debug records always pass, because
// each describes a different lock. Loggers derived with With are not limited.
type throttleHandler struct {
	slog.Handler

	mu      sync.Mutex
	windows map[string]logWindow // by message; messages are constants, so this stays small
}

type logWindow struct {
	start time.Time
	count int
}

func (h *throttleHandler) Handle(ctx context.Context, record slog.Record) error {
	if record.Level >= slog.LevelError || record.Level < slog.LevelInfo {
		return h.Handler.Handle(ctx, record)
	}

	allowed, suppressed := h.count(record.Message, record.Time)
	if !allowed {
		return nil
	}
	if suppressed > 0 {
		record.AddAttrs(slog.Int("left_out_before", suppressed))
	}
	return h.Handler.Handle(ctx, record)
}

// count counts one record. If it starts a new window, suppressed is the number
// of records dropped in the previous window.
func (h *throttleHandler) count(message string, now time.Time) (allowed bool, suppressed int) {
	h.mu.Lock()
	defer h.mu.Unlock()

	window := h.windows[message]
	if now.Sub(window.start) >= throttleWindow {
		suppressed = max(0, window.count-throttleLimit)
		window = logWindow{start: now}
	}

	window.count++
	h.windows[message] = window
	return window.count <= throttleLimit, suppressed
}
