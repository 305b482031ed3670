package robustness

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

var stalled = faultproxy.Condition{HoldRequests: true, HoldResponses: true}

var network = &proxy{name: "network", affected: func(b *testbed) (messages int) {
	for _, link := range b.links() {
		messages += link.Affected()
	}
	return messages
}}

var networkFaults = []fault{
	{name: "latency", impact: history.Harmless, inject: addLatency, roundTrip: raisedRoundTrip, proxy: network},
	{name: "short-stall", impact: history.Survivable, inject: stallBriefly, proxy: network},
	{name: "late-requests", impact: history.Outage, local: true, inject: delayRequests, proxy: network},
	{name: "late-responses", impact: history.Outage, local: true, inject: delayResponses, proxy: network},
	{name: "lost-responses", impact: history.Outage, local: true, inject: loseResponses, proxy: network},
	{name: "corrupt-responses", impact: history.Outage, local: true, inject: corruptResponses, proxy: network},
	{name: "partition-sidecar", impact: history.Outage, local: true, inject: partitionSidecar, proxy: network},
	{name: "partial-partition", impact: history.Outage, inject: partitionPartially, proxy: network},
}

// addLatency raises the round trip by at least 50 ms, to at most the documented 200 ms.
func addLatency(b *testbed, s step) {
	degrade(b.links(), faultproxy.Condition{RoundTrip: raisedRoundTrip(b, s)}, s.duration)
}

func raisedRoundTrip(b *testbed, s step) time.Duration {
	const unit = 50 * time.Millisecond
	return max(time.Duration(1+s.choice%4)*unit, b.roundTrip+unit)
}

func stallBriefly(b *testbed, _ step) {
	degrade(b.links(), stalled, 800*time.Millisecond)
}

func delayRequests(b *testbed, s step) {
	degrade(b.sidecars[s.sidecar].links, faultproxy.Condition{HoldRequests: true}, s.duration)
}

func delayResponses(b *testbed, s step) {
	degrade(b.sidecars[s.sidecar].links, faultproxy.Condition{HoldResponses: true}, s.duration)
}

func loseResponses(b *testbed, s step) {
	interrupt(b.sidecars[s.sidecar].links, faultproxy.Condition{HoldResponses: true}, s.duration)
}

// corruptResponses spares small responses at random, so that handshakes can
// succeed and later replies are hit too.
func corruptResponses(b *testbed, s step) {
	corruptions := []func([]byte) []byte{faultproxy.Truncate}
	if b.redis != nil {
		corruptions = append(corruptions, faultproxy.Garble, faultproxy.HugeBulk, faultproxy.PushFirst)
	}
	corrupt := func(data []byte) []byte {
		if rand.IntN(400) > len(data) {
			return data
		}
		return corruptions[rand.IntN(len(corruptions))](data)
	}
	interrupt(b.sidecars[s.sidecar].links, faultproxy.Condition{Corrupt: corrupt}, s.duration)
}

func partitionSidecar(b *testbed, s step) {
	interrupt(b.sidecars[s.sidecar].links, stalled, s.duration)
}

// partitionPartially separates each sidecar from a different server.
func partitionPartially(b *testbed, s step) {
	var links []*faultproxy.Link
	for i, sidecar := range b.sidecars {
		links = append(links, sidecar.links[(s.choice+i)%len(sidecar.links)])
	}
	interrupt(links, stalled, s.duration)
}

// degrade applies a condition for a time. Data that was held arrives afterwards.
func degrade(links []*faultproxy.Link, condition faultproxy.Condition, duration time.Duration) {
	setCondition(links, condition)
	time.Sleep(duration)
	setCondition(links, faultproxy.Condition{})
}

// interrupt applies a condition for a time. Data that was held is lost.
func interrupt(links []*faultproxy.Link, condition faultproxy.Condition, duration time.Duration) {
	setCondition(links, condition)
	time.Sleep(duration)
	setCondition(links, stalled)
	cut(links)
	setCondition(links, faultproxy.Condition{})
}

func setCondition(links []*faultproxy.Link, condition faultproxy.Condition) {
	for _, link := range links {
		link.Set(condition)
	}
}

func cut(links []*faultproxy.Link) {
	for _, link := range links {
		link.Cut()
	}
}

// startLinks starts a link to each member of a cluster, or one to all of them.
func (s scenario) startLinks(t *testing.T, host string, protocol faultproxy.Protocol, members []string) (links []*faultproxy.Link) {
	membersPerLink := 1
	if s.oneAddress {
		membersPerLink = len(members)
	}

	for upstreams := range slices.Chunk(members, membersPerLink) {
		links = append(links, faultproxy.StartLink(t, faultproxy.LinkConfig{
			Listen:    host + ":0",
			Upstreams: upstreams,
			Protocol:  protocol,
			RoundTrip: s.roundTrip,
		}))
	}
	return links
}

// reroute sends one link of each sidecar to another server, and ends all connections.
func (b *testbed) reroute(index int, addr string) {
	for _, sidecar := range b.sidecars {
		sidecar.links[index].SetUpstream(addr)
	}
	cut(b.links())
}

func (b *testbed) links() (all []*faultproxy.Link) {
	for _, sidecar := range b.sidecars {
		all = append(all, sidecar.links...)
	}
	return all
}

func joinAddrs(links []*faultproxy.Link) string {
	var addrs []string
	for _, link := range links {
		addrs = append(addrs, link.Addr())
	}
	return strings.Join(addrs, ",")
}
