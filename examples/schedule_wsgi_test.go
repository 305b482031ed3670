package examples

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Django's application precedes the example in wsgi.py, and Flask's are the module shop. libpq finds the database in the environment.
const (
	djangoApplication = `import os
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import models
settings.configure(USE_TZ=True, DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}})
application = get_wsgi_application()
class Report(models.Model):
    tick = models.DateTimeField()
    class Meta:
        app_label = "shop"
def send_report(tick):
    Report.objects.create(tick=tick)
`

	flaskApplication = `import flask, flask_sqlalchemy
app = flask.Flask(__name__)
app.config["SQLALCHEMY_DATABASE_URI"] = "postgresql://"
%s
db = flask_sqlalchemy.SQLAlchemy(app)
class ShopReport(db.Model):
    id = db.Column(db.Integer, primary_key=True)
    tick = db.Column(db.DateTime(timezone=True))
def send_report(tick):
    db.session.add(ShopReport(tick=tick))
    db.session.commit()
`

	applicationWithoutDatabase = `import flask, urllib.request
app = flask.Flask(__name__)
def send_report(tick):
    urllib.request.urlopen(%[1]q + tick.isoformat())
@app.get("/")
def index():
    print("serving a request", flush=True)
    return urllib.request.urlopen(%[1]q).read()
`
)

func TestScheduleInWSGI(t *testing.T) {
	t.Parallel()
	django := exampleWith(t, "servers/django_wsgi.py", "send_report(tick)")
	flask := exampleWith(t, "servers/flask_wsgi.py", `__import__("shop").send_report(tick)`)
	flaskSettings := findAll(t, "examples/servers/flask_wsgi.py", `app\.config.*`)[0][0]

	settings := shellQuote(filepath.Join(sidecartest.Root, "examples/servers"))
	gunicorn := "PYTHONPATH=clients/python/src exec /usr/bin/python3 -B -m gunicorn --bind 127.0.0.1:0 --config " + settings + "/gunicorn.conf.py"
	uwsgi := "PYTHONPATH=clients/python/src PATH=/usr/bin exec uwsgi_python3 --http-socket 127.0.0.1:0 --ini " + settings + "/uwsgi.ini"

	for name, module := range map[string]struct{ wsgi, shop string }{
		"Django": {wsgi: djangoApplication + django},
		"Flask":  {flask, fmt.Sprintf(flaskApplication, flaskSettings)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scheduleWithDatabase(t, module.wsgi, module.shop, gunicorn+" --workers 1") // another worker would hide a broken connection
		})
	}

	t.Run("gunicorn", func(t *testing.T) {
		t.Parallel()
		replaceWSGIServer(t, startReports(t), flask, gunicorn)
	})
	t.Run("uWSGI", func(t *testing.T) {
		t.Parallel()
		reports := startReports(t)
		reports.terminate = func(master *sidecartest.Process) {
			address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(master.Await("bound to TCP address"))
			go sidecartest.Request{Method: "GET", URL: "http://" + address}.Send(t.Context())
			master.Await("serving a request")
			master.Signal(syscall.SIGTERM)
		}
		replaceWSGIServer(t, reports, flask, uwsgi+" --processes 1") // one worker has both the run and the request
	})
}

func replaceWSGIServer(t *testing.T, reports *reports, job, command string) {
	term := newTerminal(t, sidecartest.Start(t))
	term.save("shop.py", fmt.Sprintf(applicationWithoutDatabase, reports.url))
	term.save("wsgi.py", everySecond(job))
	reports.replaceDuringRun(t, term.sidecar, 0, func() *sidecartest.Process { return term.start(command) })
}

// scheduleWithDatabase restarts the job's database between two runs, and then crashes it.
func scheduleWithDatabase(t *testing.T, wsgi, shop, command string) {
	term, db := newTerminal(t, sidecartest.Start(t)), postgrestest.Start(t)
	db.Exec("SET ROLE " + postgrestest.Role + "; CREATE TABLE shop_report (id serial, tick timestamptz)")
	host, port, err := net.SplitHostPort(db.Addr())
	term.must(err)
	term.run(fmt.Sprintf("export PGHOST=%s PGPORT=%s PGDATABASE=%s PGUSER=%s PGPASSWORD=%s",
		host, port, postgrestest.Database, postgrestest.Role, postgrestest.Password))

	term.save("shop.py", shop)
	term.save("wsgi.py", everySecond(wsgi))
	makeTickDue(t, term.sidecar)
	server := term.start(command)
	awaitReport := func(when string) {
		db.Exec("DELETE FROM shop_report")
		verify.Eventually(t, "a run succeeds "+when, func() bool { return db.Exec("SELECT count(*) FROM shop_report") != "0" })
	}
	awaitReport("at first")

	pause := term.start("exec locksidecar exec nightly-report -- sh -c 'echo paused; exec sleep 600'")
	pause.Await("paused")
	db.Shutdown()
	db.Restart()
	pause.Signal(syscall.SIGTERM)
	awaitReport("after the restart")
	if strings.Contains(server.Stderr.String(), "has failed") {
		t.Error("a run has failed while the database was available, want no wasted attempt")
	}

	db.Kill()
	server.Await("has failed")
	db.Restart()
	awaitReport("after the crash")
}
