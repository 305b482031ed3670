package history

func viewExamples() map[string][]example {
	held := of(grant(1, 1))
	seen := func(h History, v View) History {
		v.Key = "k"
		v.Span = span(5, 5.1)
		h.Views = []View{v}
		return h
	}
	free := View{Status: 404, State: "free"}

	dataLoss := held.under(Outage, LosesData, 2, 3)
	guarded := dataLoss
	guarded.Guard = SurvivorTTL
	unwatched := grant(1, 1)
	unwatched.Key = "held-0"

	return map[string][]example{"views": {
		{"holder named", seen(held, View{Status: 404, State: "held", Holder: "pod"}), false},
		{"free after the release", seen(of(grant(1, 1, release(2))), free), false},
		{"free while held", seen(held, free), true},
		{"not listed while held", seen(held, View{Status: 200, State: "free"}), true},
		{"free after data loss", seen(dataLoss, free), false},
		{"free during the restart guard", seen(guarded, free), true},
		{"restart guard named", seen(guarded, View{Status: 404, State: "unknown", Reason: "restart guard"}), false},
		{"unknown without a reason", seen(held, View{Status: 404, State: "unknown"}), true},
		{"refused without a reason", seen(of(), View{Status: 409, State: "free"}), true},
		{"no view at all", of(unwatched), true},
	}}
}
