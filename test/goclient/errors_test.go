package client_test

import (
	"testing"

	"github.com/locksidecar/locksidecar/client"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestErrorHasProblemFields(t *testing.T) {
	c, _ := startSidecar(t)
	mustAcquire(t, c, "k", client.Note("nightly & more"))

	refused := acquireError(t, c)
	verify.Equal(t, "Status", refused.Status, 409)
	verify.Equal(t, "Code", refused.Code, "held")
	verify.Contains(t, "Error()", refused.Error(), "the lock is held")
	verify.Contains(t, "Body", string(refused.Body), `"title":"the lock is held"`)
	verify.Equal(t, "Holder.Note", refused.Holder.Note, "nightly & more")
	verify.Equal(t, "Holder.Since.IsZero()", refused.Holder.Since.IsZero(), false)
	verify.Contains(t, "Body", string(refused.Body), `"code":"held"`)
}

func TestInvalidUTF8ReachesSidecar(t *testing.T) {
	c, _ := startSidecar(t)

	refused := acquireError(t, c, client.Note("a\xffb"))
	verify.Equal(t, "Code", refused.Code, "invalid_note")
	verify.Contains(t, "Error()", refused.Error(), "UTF-8")
}
