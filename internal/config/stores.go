package config

import (
	"slices"
	"strings"
)

// stores is the list of stores. To add one, implement storeType in a file of its own, declare
// its variables in environment.go, and open it in package sidecar.
var stores = []storeType{redisStore{}, etcdStore{}, kubernetesStore{}, postgresStore{}, zooKeeperStore{}}

// storeType is what the settings know about one store.
type storeType interface {
	name() string        // its value of LOCKSIDECAR_STORE
	kinds() []string     // its values of Settings.StoreKind
	prefixes() []string  // of the variables that apply only to it
	selectors() []string // the variables that select it without LOCKSIDECAR_STORE

	// The loader calls these for every store, in this order.
	parse(*loader)
	rules(*loader) []rule
	checkFiles(*loader)

	// location names the servers, without credentials. It is part of [Settings.Scope], so it
	// must not change.
	location(Settings) string
	usesTLS(Settings) bool
	advice(Settings) advice
}

// Kinds returns every value of Settings.StoreKind except KindMemory.
func Kinds() []string {
	var kinds []string
	for _, st := range stores {
		kinds = append(kinds, st.kinds()...)
	}
	return kinds
}

// storeOfKind returns nil for KindMemory and for an invalid kind.
func storeOfKind(kind string) storeType {
	return findStore(func(st storeType) bool { return slices.Contains(st.kinds(), kind) })
}

// storeOfVariable returns the only store to which a variable applies, or nil.
func storeOfVariable(name string) storeType {
	isPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return findStore(func(st storeType) bool { return slices.ContainsFunc(st.prefixes(), isPrefix) })
}

func findStore(matches func(storeType) bool) storeType {
	if i := slices.IndexFunc(stores, matches); i >= 0 {
		return stores[i]
	}
	return nil
}

// NamesSharedStore reports whether the settings select a store that other processes
// can reach, even if they are invalid.
func NamesSharedStore() bool {
	isSet := func(name string) bool { return Getenv(name) != "" }
	selected := findStore(func(st storeType) bool { return slices.ContainsFunc(st.selectors(), isSet) })
	return selected != nil || isSet(Prefix+"STORE")
}

// StoreChoices lists what a user can set to select a store, as "A, B or C".
func StoreChoices() string { return selectionChoices(nil) }

func selectionChoices(except storeType) string {
	var choices []string
	for _, st := range stores {
		if st != except {
			choices = append(choices, selection(st))
		}
	}

	last := len(choices) - 1
	return strings.Join(choices[:last], ", ") + " or " + choices[last]
}

// selection returns what a user sets to select the store.
func selection(st storeType) string {
	if selectors := st.selectors(); len(selectors) > 0 {
		return selectors[0]
	}
	return Prefix + "STORE=" + st.name()
}

// Topology describes the store's kind and servers, without credentials. Sidecars
// with the same topology, database and key prefix share locks.
func (s Settings) Topology() string {
	st := storeOfKind(s.StoreKind)
	if st == nil {
		return s.StoreKind
	}
	return s.StoreKind + " " + st.location(s)
}

// DescribeTopology adds the store's name to a result of [Settings.Topology] whose kind is
// only a mode, such as "single".
func DescribeTopology(topology string) string {
	kind, _, _ := strings.Cut(topology, " ")
	if st := storeOfKind(kind); st != nil && st.name() != kind {
		return st.name() + ", " + topology
	}
	return topology
}

// UsesTLS reports whether the store's connections always use TLS.
func (s Settings) UsesTLS() bool {
	st := storeOfKind(s.StoreKind)
	return st != nil && st.usesTLS(s)
}
