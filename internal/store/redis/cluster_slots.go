package redis

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"sort"
	"strconv"
	"strings"
)

const slotCount = 16384

// slotMap is a parsed reply to CLUSTER SLOTS.
type slotMap struct {
	ranges []slotRange // sorted by first slot
	nodes  []string    // addresses of masters and replicas
}

// slotRange is an inclusive range of slots with the address of its master.
type slotRange struct {
	first, last int64
	master      string
}

// masterFor returns the address of a key's master, or "" if its slot is not served.
func (m slotMap) masterFor(key string) string {
	slot := keySlot(key)
	i := sort.Search(len(m.ranges), func(i int) bool { return m.ranges[i].last >= slot })
	if i == len(m.ranges) || m.ranges[i].first > slot {
		return ""
	}
	return m.ranges[i].master
}

// numberOn returns the lowest number that, after the given text, makes a key of the given master.
// It returns "0" if the master has no slots.
func (m slotMap) numberOn(master, text string) string {
	const enoughForAllSlots = 20 * slotCount

	if slices.ContainsFunc(m.ranges, func(r slotRange) bool { return r.master == master }) {
		for i := range enoughForAllSlots {
			if number := strconv.Itoa(i); m.masterFor(text+number) == master {
				return number
			}
		}
	}
	return "0"
}

// keySlot returns the CRC-16/XMODEM of a key, or of its hash tag, modulo the slot count.
func keySlot(key string) int64 {
	_, afterBrace, _ := strings.Cut(key, "{")
	if tag, _, closed := strings.Cut(afterBrace, "}"); closed && tag != "" {
		key = tag
	}

	const polynomial = 0x1021
	var crc uint16
	for i := range len(key) {
		crc ^= uint16(key[i]) << 8
		for range 8 {
			carry := crc >> 15
			crc = crc<<1 ^ carry*polynomial
		}
	}
	return int64(crc % slotCount)
}

// parseSlots parses the reply to CLUSTER SLOTS from the node at origin.
func parseSlots(value any, origin string) (slotMap, error) {
	entries, ok := value.([]any)
	if !ok {
		return slotMap{}, errMalformedReply
	}
	if len(entries) == 0 {
		return slotMap{}, errors.New("the cluster has no assigned slots")
	}

	var m slotMap
	for _, entry := range entries {
		// An entry is: first slot, last slot, master, replicas...
		var r slotRange
		fields, _ := entry.([]any)
		if len(fields) < 3 || !scanArray(entry, &r.first, &r.last) {
			return slotMap{}, errMalformedReply
		}
		if r.first < 0 || r.first > r.last || r.last >= slotCount {
			return slotMap{}, errMalformedReply
		}

		for _, node := range fields[2:] {
			addr, ok := parseNode(node, origin)
			if !ok {
				return slotMap{}, errMalformedReply
			}
			r.master = cmp.Or(r.master, addr)
			m.nodes = append(m.nodes, addr)
		}
		m.ranges = append(m.ranges, r)
	}

	slices.SortFunc(m.ranges, func(a, b slotRange) int { return cmp.Compare(a.first, b.first) })
	m.nodes = distinct(m.nodes)
	return m, nil
}

// parseNode returns the address of a node in a reply to CLUSTER SLOTS.
func parseNode(value any, origin string) (addr string, ok bool) {
	fields, _ := value.([]any)
	if len(fields) < 2 {
		return "", false
	}

	host, _ := fields[0].(string) // null means the same as empty
	port, ok := fields[1].(string)
	if number, isNumber := fields[1].(int64); isNumber {
		port = strconv.FormatInt(number, 10)
	} else if !ok {
		return "", false
	}
	return resolveEndpoint(host, port, origin)
}

// parseRedirect parses "MOVED <slot> <host>:<port>", or the same with ASK, from the node
// at origin.
func parseRedirect(text, origin string) (addr string, asking, ok bool) {
	words := strings.Fields(text)
	if len(words) != 3 || words[0] != "MOVED" && words[0] != "ASK" {
		return "", false, false
	}

	// Redis does not put brackets around an IPv6 address.
	host, port, found := strings.CutLast(words[2], ":")
	if !found {
		return "", false, false
	}

	addr, ok = resolveEndpoint(strings.Trim(host, "[]"), port, origin)
	return addr, words[0] == "ASK", ok
}

// resolveEndpoint returns the address of an endpoint that the node at origin announces.
// An empty host, or the loopback address of a remote node, stands for that node's host.
// Port 0, which some TLS-only nodes announce, stands for its port.
func resolveEndpoint(host, port, origin string) (addr string, ok bool) {
	originHost, originPort, _ := net.SplitHostPort(origin)
	remote := originHost != "" && !isLoopback(originHost)
	if host == "" || remote && net.ParseIP(host).IsLoopback() {
		host = originHost
	}
	if port == "0" {
		port = originPort
	}

	_, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(host, port), err == nil
}

func isLoopback(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// distinct sorts addrs in place and removes duplicates.
func distinct(addrs []string) []string {
	slices.Sort(addrs)
	return slices.Compact(addrs)
}
