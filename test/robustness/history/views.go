package history

import (
	"fmt"
	"net/http"
	"slices"
)

// View is a response that says why a key is unavailable, or that it is not.
type View struct {
	Span
	Key     string
	Sidecar int
	Request string // such as "GET /locks/k"
	Status  int

	State  string // empty if the response has none; "free" for a key that a complete listing omits
	Holder string
	Reason string // the detail, or that of a refusal
}

// explains reports whether the view names a holder or another reason.
func (v View) explains() bool { return v.Holder != "" || v.Reason != "" }

// checkViews finds a response that calls an unavailable key free, or gives no reason.
func checkViews(h History) (found []Violation) {
	grants := make(map[string][]Claim)
	for _, c := range h.grants() {
		grants[c.Key] = append(grants[c.Key], c)
	}

	if len(h.Views) == 0 && len(grants["held-0"]) > 0 {
		found = append(found, violation(nil, "no view was recorded"))
	}

	for _, v := range h.Views {
		if v.explains() {
			continue
		}
		if v.State != "free" || v.Status == http.StatusConflict {
			found = append(found, violation(nil, "%s at sidecar %d, %v after the start: status %d and state %q without a reason",
				v.Request, v.Sidecar, v.Start.Sub(h.Start), v.Status, v.State))
			continue
		}

		if i := slices.IndexFunc(grants[v.Key], func(c Claim) bool { return h.contradicts(c, v) }); i >= 0 {
			holder := grants[v.Key][i]
			found = append(found, violation([]Claim{holder}, "%s at sidecar %d, %v after the start, called the key free while claim %d held it",
				v.Request, v.Sidecar, v.Start.Sub(h.Start), holder.ID))
		}
	}
	return found
}

// ViewSummary counts the views, and those that the check forbids to call their key free.
func (h History) ViewSummary() string {
	n := 0
	grants := h.grants()
	for _, v := range h.Views {
		if slices.ContainsFunc(grants, func(c Claim) bool { return c.Key == v.Key && h.contradicts(c, v) }) {
			n++
		}
	}
	return fmt.Sprintf("%d views, %d of a key that was certainly held", len(h.Views), n)
}

// contradicts reports whether the claim kept its key unavailable during the whole view. After a
// data loss, only the restart guard does that.
func (h History) contradicts(c Claim, v View) bool {
	promised := h.promised(c)
	if v.Start < promised.Start || v.End > promised.End {
		return false
	}

	// A fault of any sidecar's servers can hide a lock from a listing.
	for _, f := range h.Faults {
		if v.Status == http.StatusOK && f.Impact > Harmless && f.overlaps(Span{c.acquire().Start, v.End}) {
			return false
		}
	}
	return h.Guard > 0 || !h.faultsDuring(c, Span{c.acquire().Start, v.End}).have(LosesData)
}
