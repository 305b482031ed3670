package sidecar

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

// checkPrinter is a log handler that prints the warnings of some checks. They are
// configuration warnings, but only the store can find them.
type checkPrinter struct {
	eviction bool // in addition to a shorter restart guard
}

func (*checkPrinter) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelWarn
}
func (p *checkPrinter) WithAttrs([]slog.Attr) slog.Handler { return p }
func (p *checkPrinter) WithGroup(string) slog.Handler      { return p }

func (p *checkPrinter) Handle(_ context.Context, record slog.Record) error {
	var check string
	for attr := range record.Attrs {
		switch attr.Key {
		case "unverified":
			return nil // the store may be healthy, and cron would send mail after every run
		case "check":
			check = attr.Value.String()
		}
	}

	if p.prints(check) {
		printWarnings([]string{record.Message})
	}
	return nil
}

func (p *checkPrinter) prints(check string) bool {
	return check == diagnosis.CheckRestartGuard || check == diagnosis.CheckEviction && p.eviction
}

// maxHiddenErrors bounds the causes that are added to a command's error.
const maxHiddenErrors = 5

// hiddenErrors is a log handler that collects the "err" attributes of warnings.
type hiddenErrors struct {
	mu     sync.Mutex
	causes []string
}

func (h *hiddenErrors) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelWarn
}
func (h *hiddenErrors) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h *hiddenErrors) WithGroup(string) slog.Handler      { return h }

func (h *hiddenErrors) Handle(_ context.Context, record slog.Record) error {
	for attr := range record.Attrs {
		// A pause is omitted, because the command's own error explains it.
		if err, _ := attr.Value.Any().(error); attr.Key == "err" && !store.IsRecovering(err) {
			h.add(attr.Value.String())
		}
	}
	return nil
}

// add records a cause, unless it contains or is part of an earlier one.
func (h *hiddenErrors) add(cause string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	repeats := func(earlier string) bool { return strings.Contains(cause, earlier) || strings.Contains(earlier, cause) }
	if len(h.causes) < maxHiddenErrors && !slices.ContainsFunc(h.causes, repeats) {
		h.causes = append(h.causes, cause)
	}
}

func (h *hiddenErrors) list() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.causes)
}
