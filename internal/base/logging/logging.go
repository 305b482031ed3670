// Package logging provides a logger and a writer that never block their callers.
package logging

import (
	"bytes"
	"io"
	"log/slog"
	"time"
)

// flushTimeout bounds how long an exiting process waits for its log to be written.
const flushTimeout = 500 * time.Millisecond

// Logger is a rate-limited logger that never blocks. Flush it before the process exits.
type Logger struct {
	*slog.Logger

	output *AsyncWriter
	format string
	level  slog.Level
}

// New returns a logger that writes to w. The format is "json" or "text".
func New(w io.Writer, format string, level slog.Level) *Logger {
	l := &Logger{format: format, level: level}
	l.output = NewAsyncWriter(w, func(dropped int64) {
		l.Warn("log lines were dropped because the output was blocked", "lines", dropped)
	})

	l.Logger = slog.New(&throttleHandler{Handler: newHandler(l.output, format, level), windows: make(map[string]logWindow)})
	return l
}

// End ends the log with the records that emit logs. All later records are discarded.
func (l *Logger) End(emit func(*slog.Logger)) {
	var lines bytes.Buffer
	emit(slog.New(newHandler(&lines, l.format, l.level)))
	l.output.writeLast(lines.Bytes())
}

// Flush waits until the log is written, but gives up on a blocked output.
func (l *Logger) Flush() { l.output.Flush(flushTimeout) }

func newHandler(w io.Writer, format string, level slog.Level) slog.Handler {
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: formatDurationAttr}
	if format == "text" {
		return slog.NewTextHandler(w, options)
	}
	return slog.NewJSONHandler(w, options)
}

// formatDurationAttr logs durations as "1.5s". The JSON default is nanoseconds.
func formatDurationAttr(_ []string, attr slog.Attr) slog.Attr {
	if attr.Value.Kind() == slog.KindDuration {
		attr.Value = slog.StringValue(attr.Value.Duration().Round(time.Millisecond).String())
	}
	return attr
}
