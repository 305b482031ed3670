package main

import (
	"fmt"
	"os"
	"testing"
)

// serverOwner lets a benchmark start the tests' servers, which stop when it ends. It has only
// the methods that they use.
type serverOwner struct {
	testing.TB
	r *runner
}

func (r *runner) owner() testing.TB { return serverOwner{r: r} }

func (o serverOwner) Helper()                           {}
func (o serverOwner) TempDir() string                   { return must(os.MkdirTemp(o.r.dir, "")) }
func (o serverOwner) Cleanup(f func())                  { o.r.cleanups = append(o.r.cleanups, f) }
func (o serverOwner) Fatal(args ...any)                 { o.Fatalf("%s", fmt.Sprint(args...)) }
func (o serverOwner) Errorf(format string, args ...any) { o.Fatalf(format, args...) }
func (o serverOwner) Fatalf(format string, args ...any) { check(fmt.Errorf(format, args...)) }
