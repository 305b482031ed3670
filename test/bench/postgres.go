package main

import (
	"errors"
	"fmt"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
)

func postgres(r *runner) []result {
	t := new(postgresTB)
	defer t.cleanUp()
	url := postgrestest.Start(t, "fsync=on").URL() // both sides commit synchronously

	sidecars := r.startSidecars(2, "", "LOCKSIDECAR_POSTGRES_URL="+url)
	handler := r.startBareHandlers(1, "lock-table", url)[0]
	one := r.compare(9, r.p50Of(r.uncontendedWorkers(sidecars[0], 1)), r.p50Of(r.uncontendedWorkers(handler, 1)))

	idle, rss := sidecars[1].memoryMiB() // it has been idle during the comparison
	return []result{
		one.result("PostgreSQL, one client, p50", "INSERT and DELETE behind HTTP", seconds),
		{name: "PostgreSQL, anonymous memory, idle", unit: "MiB", value: idle, detail: fmt.Sprintf("RSS %.2f MiB", rss)},
	}
}

// postgresTB has the methods of [testing.TB] that postgrestest calls.
type postgresTB struct {
	testing.TB
	cleanups []func()
}

func (*postgresTB) Helper()                             {}
func (*postgresTB) Fatal(args ...any)                   { check(errors.New(fmt.Sprint(args...))) }
func (*postgresTB) Fatalf(format string, args ...any)   { check(fmt.Errorf(format, args...)) }
func (t *postgresTB) Errorf(format string, args ...any) { t.Fatalf(format, args...) }
func (t *postgresTB) Cleanup(f func())                  { t.cleanups = append(t.cleanups, f) }

func (t *postgresTB) cleanUp() {
	for _, f := range t.cleanups {
		defer f()
	}
}
