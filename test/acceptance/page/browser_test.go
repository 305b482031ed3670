// Package page tests the status page of the real binary in a real browser.
package page

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestMain(m *testing.M) {
	code := m.Run()
	stopBrowser()
	os.Exit(code)
}

var stopBrowser = func() {}

// browser starts one browser for all tests.
var browser = sync.OnceValues(func() (context.Context, error) {
	path, err := exec.LookPath("chromium")
	if err != nil {
		return nil, fmt.Errorf("chromium is not installed: run `make test-acceptance`, or `apt-get install chromium`")
	}
	// Chromium's sandbox does not work in most containers, and the tests load only
	// their own pages.
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("lang", "en"), chromedp.WSURLReadTimeout(2*time.Minute))
	allocator, stopAllocator := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, stop := chromedp.NewContext(allocator)
	stopBrowser = func() {
		stop()
		stopAllocator()
	}
	return ctx, chromedp.Do(ctx)
})

// tab is a browser tab. The test fails if its page opens a dialog.
type tab struct {
	t   *testing.T
	ctx context.Context

	mu       sync.Mutex
	messages []string // from the console
	dialogs  []string
}

// newTab opens an isolated tab until the test ends.
func newTab(t *testing.T) *tab {
	t.Helper()
	root, err := browser()
	if err != nil {
		t.Fatal(err)
	}
	ctx, closeTab := chromedp.NewContext(root, chromedp.WithNewBrowserContext())
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // detects a hung browser, not a busy machine
	b := &tab{t: t, ctx: ctx}
	if err := chromedp.Do(ctx); err != nil {
		t.Fatal(err)
	}

	// Parallel tests would otherwise steal the focus from each other.
	if _, err := chromedp.Call(ctx, emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true}); err != nil {
		t.Fatal(err)
	}

	var listening sync.WaitGroup
	listening.Go(func() {
		for m, err := range chromedp.Console(ctx) {
			if err != nil {
				return
			}
			b.record(&b.messages, fmt.Sprintf("%s: %s", m.Type, m.Text))
		}
	})
	err = chromedp.Listen(ctx, func(ev any) {
		if dialog, ok := ev.(*page.EventJavascriptDialogOpening); ok {
			b.record(&b.dialogs, dialog.Message)
		}
	})
	if err != nil {
		t.Fatal(err)
	}

	// Record CSP violations, starting before the page's own script runs.
	const watch = `window.violations = []; document.addEventListener("securitypolicyviolation", e => violations.push(e.violatedDirective + " " + e.blockedURI));`
	if _, err := chromedp.Call(ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: watch}); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		cancel()
		closeTab()
		listening.Wait()
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.dialogs) > 0 {
			t.Errorf("dialogs = %q, want none", b.dialogs)
		}
	})
	return b
}

func (b *tab) record(list *[]string, text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	*list = append(*list, text)
}

// console returns the console messages so far.
func (b *tab) console() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.messages...)
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// load loads the page of a sidecar.
func (b *tab) load(p *sidecartest.Process, path string) {
	b.t.Helper()
	b.do(chromedp.Navigate(p.URL + path))
}

// open loads the page of a sidecar and returns once it is live.
func (b *tab) open(p *sidecartest.Process, path string) {
	b.t.Helper()
	b.load(p, path)
	b.until("the page is live", `document.body.dataset.connection === "live"`)
}

// typeKeys types text.
func (b *tab) typeKeys(keys string) {
	b.t.Helper()
	b.do(chromedp.KeyEvent(keys))
}

func (b *tab) click(selector string) {
	b.t.Helper()
	b.do(chromedp.Click(chromedp.CSS(selector)))
}

// evaluate returns an action that runs JavaScript statements on the page.
func evaluate(statements string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := chromedp.Evaluate[any]("{"+statements+"; undefined}")(ctx, t)
		return err
	})
}

// wantNoErrors checks that there are no console messages or CSP violations.
func (b *tab) wantNoErrors() {
	b.t.Helper()
	if messages := b.console(); len(messages) > 0 {
		b.t.Errorf("console messages = %q, want none", messages)
	}
	if violations := get[[]string](b, "violations"); len(violations) > 0 {
		b.t.Errorf("CSP violations = %q, want none", violations)
	}
}

// screenshot returns a PNG, and saves it if LOCKSIDECAR_GALLERY names a directory.
func (b *tab) screenshot(name string) []byte {
	b.t.Helper()
	png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	if err != nil {
		b.t.Fatal(err)
	}
	if folder := os.Getenv("LOCKSIDECAR_GALLERY"); folder != "" {
		if err := os.WriteFile(filepath.Join(folder, name+".png"), png, 0o644); err != nil {
			b.t.Fatal(err)
		}
	}
	return png
}

// size sets the viewport and the colour scheme.
func (b *tab) size(width, height int64, scheme string) {
	b.t.Helper()
	b.do(chromedp.EmulateViewport(width, height))
	b.prefer("prefers-color-scheme", scheme)
}

// prefer emulates CSS media features, given as pairs of name and value.
func (b *tab) prefer(features ...string) {
	b.t.Helper()
	var media []*emulation.MediaFeature
	for i := 0; i+1 < len(features); i += 2 {
		media = append(media, &emulation.MediaFeature{Name: features[i], Value: features[i+1]})
	}
	if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: media}); err != nil {
		b.t.Fatal(err)
	}
}

// get returns the value of a JavaScript expression.
func get[T any](b *tab, expression string) T {
	b.t.Helper()
	value, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		b.t.Fatalf("%s: %v", expression, err)
	}
	return value
}

// until waits until a JavaScript expression is truthy.
func (b *tab) until(what, expression string) {
	b.t.Helper()
	if !verify.Poll(time.Minute, 20*time.Millisecond, func() bool { return get[bool](b, "Boolean("+expression+")") }) {
		b.t.Fatalf("timed out waiting until %s (%s)\npage text:\n%s\nconsole: %q", what, expression, b.text(), b.console())
	}
}

// text returns the page's visible text.
func (b *tab) text() string { return get[string](b, "document.body.innerText") }

// quote returns a JavaScript string literal.
func quote(text string) string {
	quoted, _ := json.Marshal(text) // cannot fail for a string
	return string(quoted)
}

// want checks the value of a JavaScript expression.
func want[T comparable](b *tab, expression string, want T) {
	b.t.Helper()
	if got := get[T](b, expression); got != want {
		b.t.Errorf("%s = %#v, want %#v", expression, got, want)
	}
}
