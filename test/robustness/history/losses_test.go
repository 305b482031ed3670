package history

// logging adds a report with the given causes for the grant with the fencing token 1.
func (h History) logging(causes ...string) History {
	var report LossReport
	for _, cause := range causes {
		report.Logged = append(report.Logged, LoggedLoss{Key: "k", Token: 1, Cause: cause})
	}
	h.LossReports = append(h.LossReports, report)
	return h
}

func lossExamples() map[string][]example {
	lostBy := func(cause string) History {
		e := lost(5)
		e.Cause = cause
		return of(grant(1, 1, e))
	}
	direct := command(1, 5, 1)
	direct.Direct = true
	succeeded := command(1, 5, 1)
	succeeded.Events[1].Status = 0
	killed := lostBy("shutdown").under(Outage, Restarts, 2, 3)
	killed.Faults[0].Name = "sigkill (sidecar 0)"

	return map[string][]example{
		"loss-reports": {
			{"logged once", lostBy("expired").logging("expired"), false},
			{"not logged", lostBy("expired").logging(), true},
			{"not logged by a killed process", killed.logging(), false},
			{"shutdown late in a long validity", of(grant(1, 1, streamed("held", 1, 55))).under(Outage, Restarts, 30, 31).logging("shutdown"), false},
			{"shutdown long after the validity", of(grant(1, 1)).under(Outage, Restarts, 30, 31).logging("shutdown"), true},
			{"logged twice", lostBy("expired").logging("expired", "expired"), true},
			{"logged with another cause", lostBy("gone").under(Outage, LosesData, 2, 3).logging("expired"), true},
			{"exec stopped first", of(command(1, 5, 1)).under(Outage, NoEffect, 2, 6).logging(), true},
			{"exec stopped under latency", of(command(1, 5, 1)).under(Harmless, NoEffect, 2, 4).logging(), true},
			{"exec stopped without a fault", of(command(1, 5, 1)).logging(), true},
			{"exec --direct has its own log", of(direct).logging(), false},
			{"a break", lostBy("taken").under(Outage, Breaks, 2, 3).logging("broken"), false},
			{"a break logged as a takeover", lostBy("taken").under(Outage, Breaks, 2, 3).logging("taken"), true},
			{"a takeover logged as a break", lostBy("taken").under(Outage, LosesData, 2, 3).logging("broken"), true},
			{"a release logged as a loss", of(grant(1, 1, release(2))).logging("expired"), true},
			{"exec's release logged as a loss", of(succeeded).logging("expired"), true},
			{"the same under latency", of(succeeded).under(Harmless, NoEffect, 2, 3).logging("expired"), true},
			{"not counted", History{LossReports: []LossReport{{LastLogged: map[string]int{"gone": 1}}}}, true},
		},
	}
}
