package compatibility

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

// kubectl, client-go and the chart's admission policy read these parts of a Lease.
func TestLeaseFields(t *testing.T) {
	buildBoth(t)
	compareFacts(t, func(v *version) []string {
		store := stores.Kubernetes.Start(t)
		s := v.serve(t, store.Settings("HOLDER=shop/pod")...)
		for _, target := range []string{"held", "jobs/nightly", "free", "read?shared=true&owner=a", "read?shared=true&owner=b", "job?id=1", "broken"} {
			s.must(t, http.StatusCreated, "POST", "/locks/"+target)
		}
		s.must(t, http.StatusNoContent, "DELETE", "/locks/free")
		s.must(t, http.StatusNoContent, "DELETE", "/locks/job?id=1&done=true")
		v.mustRun(t, s.settings, "break", "broken", "--yes")

		var list struct {
			Items []struct {
				Metadata struct {
					Name                string
					Labels, Annotations map[string]string
				}
				Spec struct{ HolderIdentity string }
			}
		}
		store.APIServer.Must(t, "GET", store.Namespace.Leases()+"?labelSelector=locksidecar.io/lock", nil, &list)

		var facts []string
		for _, lease := range list.Items {
			meta := lease.Metadata
			facts = append(facts,
				fmt.Sprintf("%s: holderIdentity = %q", meta.Name, lease.Spec.HolderIdentity),
				fmt.Sprintf("%s: label locksidecar.io/lock = %q", meta.Name, meta.Labels["locksidecar.io/lock"]),
			)
			for label := range meta.Labels {
				facts = append(facts, meta.Name+": has the label "+label)
			}
			for annotation := range meta.Annotations {
				facts = append(facts, meta.Name+": has the annotation "+annotation)
			}
		}
		return facts
	})
}
