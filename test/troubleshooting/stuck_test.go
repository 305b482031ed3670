package troubleshooting

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

var withoutSemaphores = stores.SkipIf("it has no semaphores", func(k *stores.Kind) bool { return !k.Semaphores })

func init() {
	register(
		walkThrough{heading: "A holder hangs", run: hungHolder},
		walkThrough{heading: "A script forgot to release it", run: forgottenLock},
		walkThrough{heading: "My restarted script cannot get its lock", run: restartedScript},
		walkThrough{heading: "The run is done", run: doneRun},
		walkThrough{heading: "A transaction blocks it", skips: stores.Only("only SQL can guard a lock", stores.Postgres), run: openTransaction},
		walkThrough{heading: "Redis has restarted", skips: stores.Only("the page restarts one Redis server", stores.Single), run: restartedRedis},
		walkThrough{heading: "A limit is reached", skips: withoutSemaphores, run: fullSemaphore},
	)
}

func hungHolder(s *site) {
	s.startPod("web-0")
	worker := s.launch(s.startPod("web-1"), `echo $$; exec locksidecar exec --ttl 10s report -- sh -c 'echo started; exec sleep 600'`)
	worker.Await("started")
	s.identifiers["4711"] = strings.Fields(worker.Stdout.String())[0]

	s.follow()
	worker.WantExit(76)
}

func forgottenLock(s *site) {
	s.startPod("web-0").Must(http.StatusCreated, "POST", "/locks/import", "owner=importer")
	s.follow()
}

func restartedScript(s *site) {
	s.startPod("web-0").Must(http.StatusCreated, "POST", "/locks/report", "")
	s.follow()
}

func doneRun(s *site) {
	s.startPod("web-0")
	s.launch(s.startPod("web-1"), "locksidecar exec invoice --id 42 -- true").WantExit(0)
	s.follow()
}

func openTransaction(s *site) {
	s.startPod("web-0")
	holder := s.startPod("web-1")
	token := strings.TrimSpace(s.launch(holder, "locksidecar lock orders/42 -o token").WantExit(0).Stdout.String())

	sql := fmt.Sprintf("BEGIN; SELECT 'session', pg_backend_pid(), locksidecar.check('orders/42', %s);", token)
	session := s.launch(holder, s.shellFunctions()+`(echo "`+sql+`"; sleep 600) | psql -qAt`)
	s.identifiers["8150"] = strings.Split(session.Await("session|"), "|")[1]

	holder.Must(http.StatusNoContent, "DELETE", "/locks/orders/42", "")
	s.follow()
}

func restartedRedis(s *site) {
	s.startPod("web-0", "REDIS_RESTART_GUARD=6s", "DEFAULT_TTL=5s")
	s.store.Redis[0].Do("FLUSHALL")
	s.follow()
}

func fullSemaphore(s *site) {
	s.startPod("web-0")
	holders := s.startPod("web-1")
	for range 2 {
		holders.Must(http.StatusCreated, "POST", "/locks/exports", "limit=2")
	}
	s.follow()
}
