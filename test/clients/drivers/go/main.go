// Command go is the driver of the Go client. ../../README.md describes its protocol.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/client"
)

var errWork = errors.New("the work failed")

// task is one call of the client.
type task struct {
	name     string
	fields   url.Values
	commands chan string
	cancel   context.CancelFunc
}

func main() {
	locks := must(client.New(client.Config{}))
	fmt.Println("driver ready")

	tasks := make(map[string]*task)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		name, command := words[0], words[1]
		switch command {
		case "cancel":
			tasks[name].cancel()
		case "leave", "fail", "check":
			tasks[name].commands <- command
		default:
			ctx, cancel := context.WithCancel(context.Background())
			t := &task{name: name, fields: parseFields(words[2:]), commands: make(chan string, 16), cancel: cancel}
			tasks[name] = t
			go func() { t.finish(t.run(ctx, locks, command)) }()
		}
	}
}

func parseFields(words []string) url.Values {
	fields := make(url.Values)
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		fields.Set(name, must(url.PathUnescape(value)))
	}
	return fields
}

// run returns the fields of the event "ended".
func (t *task) run(ctx context.Context, locks *client.Client, command string) ([]string, error) {
	key := t.fields.Get("key")
	switch command {
	case "lock":
		return nil, locks.Do(ctx, key, t.block(false), t.options()...)
	case "once":
		ran, err := locks.Once(ctx, key, t.fields.Get("id"), t.block(false), t.options()...)
		return []string{"ran", strconv.FormatBool(ran)}, err
	case "lead":
		return nil, locks.Lead(ctx, key, t.block(true), t.options()...)
	case "holders":
		snapshot, err := locks.Holders(ctx, key)
		if err == nil {
			t.writeHolders(snapshot)
		}
		return nil, err
	case "watch":
		return nil, t.watch(ctx, locks, key)
	case "cycles":
		return nil, t.cycles(ctx, locks, key)
	case "spawn":
		return nil, exec.Command("sleep", "60").Start()
	}
	return nil, fmt.Errorf("unknown command %q", command)
}

func (t *task) options() []client.Option {
	var options []client.Option
	switch t.fields.Get("wait_ms") {
	case "forever":
	case "":
		options = append(options, client.Wait(0))
	default:
		options = append(options, client.Wait(t.duration("wait_ms")))
	}

	for name, option := range map[string]func(time.Duration) client.Option{
		"ttl_ms": client.TTL, "max_hold_ms": client.MaxHold, "keep_ms": client.Keep,
	} {
		if t.fields.Has(name) {
			options = append(options, option(t.duration(name)))
		}
	}
	if t.fields.Has("note") {
		options = append(options, client.Note(t.fields.Get("note")))
	}
	if t.fields.Has("limit") {
		options = append(options, client.Limit(t.number("limit")))
	}
	if t.fields.Has("shared") {
		options = append(options, client.Shared())
	}
	return options
}

func (t *task) number(name string) int { return must(strconv.Atoi(t.fields.Get(name))) }

func (t *task) duration(name string) time.Duration {
	return time.Duration(t.number(name)) * time.Millisecond
}

// block returns work that obeys the task's commands.
func (t *task) block(stopsByItself bool) client.Work {
	return func(ctx context.Context, lock *client.Lock) error {
		t.write("entered", "token", fmt.Sprint(lock.FencingToken))
		if t.fields.Has("background") {
			context.AfterFunc(ctx, func() { t.write("stopped") })
		}

		var stop <-chan struct{}
		if !t.fields.Has("unwatched") {
			stop = ctx.Done()
		}
		for {
			select {
			case <-stop:
				stop = nil
				t.writeStop(context.Cause(ctx))
				if stopsByItself {
					return nil
				}
			case command := <-t.commands:
				switch command {
				case "leave":
					return nil
				case "fail":
					return errWork
				}
				t.write("checked", "held", strconv.FormatBool(lock.Err() == nil))
			}
		}
	}
}

func (t *task) writeStop(reason error) {
	if loss, ok := errors.AsType[*client.Error](reason); ok {
		t.write(kindOf(reason), "cause", loss.Cause)
		return
	}
	t.write(kindOf(reason))
}

func (t *task) watch(ctx context.Context, locks *client.Client, key string) error {
	for snapshot, err := range locks.Watch(ctx, key) {
		switch {
		case err == nil:
			t.writeHolders(snapshot)
		case !client.Temporary(err):
			return err
		}
	}
	return ctx.Err()
}

func (t *task) cycles(ctx context.Context, locks *client.Client, key string) error {
	for range t.number("count") {
		if err := locks.Do(ctx, key, func(context.Context, *client.Lock) error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

func (t *task) writeHolders(snapshot client.Snapshot) {
	var notes, tokens []string
	for _, holder := range snapshot.Holders {
		notes = append(notes, holder.Note)
		tokens = append(tokens, fmt.Sprint(holder.FencingToken))
	}
	t.write("holders", "notes", strings.Join(notes, ","), "tokens", strings.Join(tokens, ","))
}

func (t *task) finish(fields []string, err error) {
	if err == nil {
		t.write("ended", fields...)
		return
	}

	var detail string
	if refused, ok := errors.AsType[*client.Error](err); ok {
		detail = refused.Detail
	}
	t.write("error", "kind", kindOf(err), "code", client.Code(err), "detail", detail, "message", err.Error())
}

func kindOf(err error) string {
	switch {
	case errors.Is(err, errWork):
		return "work"
	case errors.Is(err, context.Canceled):
		return "canceled"
	case errors.Is(err, client.ErrHeld):
		return "held"
	case errors.Is(err, client.ErrLost):
		return "lost"
	case errors.Is(err, client.ErrUnavailable):
		return "unavailable"
	}
	return "other"
}

// write prints an event. Its fields are pairs of name and value.
func (t *task) write(event string, fields ...string) {
	line := t.name + " " + event
	for pair := range slices.Chunk(fields, 2) {
		line += " " + pair[0] + "=" + strings.ReplaceAll(url.QueryEscape(pair[1]), "+", "%20")
	}
	fmt.Println(line)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
