package apicall

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/locksidecar/locksidecar/client"
)

func TestProblemHasAllFields(t *testing.T) {
	c, _ := startSidecar(t)
	mustAcquire(t, c, "k", url.Values{"note": {"nightly"}})

	_, err := RequestGrant(t.Context(), c, http.MethodPost, "k", nil)
	refused, ok := AsProblem(fmt.Errorf("wrapped: %w", err))
	if !ok {
		t.Fatalf("error = %v, want an error response", err)
	}
	wantError(t, refused, client.ErrHeld)
	wantEqual(t, "Status", refused.Status, 409)
	wantEqual(t, "Code", refused.Code, "held")
	wantEqual(t, "Error()", refused.Error(), "the lock is held")
	wantEqual(t, "HeldHere", refused.HeldHere, true)
	wantEqual(t, "Holder.Note", refused.Holder.Note, "nightly")
	wantEqual(t, "Holder.Since.IsZero()", refused.Holder.Since.IsZero(), false)
	wantContains(t, "Raw", string(refused.Raw), `"code":"held"`)
	if got := *refused.ExpiresInMS; got <= 0 {
		t.Errorf("ExpiresInMS = %d, want a positive value", got)
	}
}
