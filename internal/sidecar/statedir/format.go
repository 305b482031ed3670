package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

// line is one line of the state file: a CRC-32 in eight hex digits, a space, and a
// JSON object with one of these fields. The header comes first. A claim's last line
// replaces its earlier ones.
type line struct {
	Header *header `json:"head,omitempty"`
	Floor  *floor  `json:"floor,omitempty"`
	Grant  *grant  `json:"grant,omitempty"`
}

// formatVersion must be raised by any change that older versions would misread.
const formatVersion = 1

type header struct {
	Format       int           `json:"format"`
	Boot         string        `json:"boot"`
	Scope        string        `json:"scope"`
	StoreTimeout time.Duration `json:"store_timeout"`
}

type floor struct {
	locker.Floor
	UnixMicro store.Fence `json:"unix_micro,omitempty"` // the store's clock; only read, from files of version 0.1.0
}

type grant struct {
	Phase string `json:"phase"`
	locker.Record
	Token string `json:"token,omitempty"`
}

// phases maps each locker.Phase to its name in the file.
var phases = []string{"", "asking", "granted", "delivered", "releasing", "lost", "over"}

// encode returns the line of a record.
func encode(r locker.Record) []byte {
	return encodeLine(line{Grant: &grant{phases[r.Phase], r, r.Token.Reveal()}})
}

const checksumLength = len("01234567 ")

// encodeLine adds the checksum and the newline.
func encodeLine(l line) []byte {
	text, _ := json.Marshal(l) // cannot fail for these types
	return fmt.Appendf(nil, "%08x %s\n", crc32.ChecksumIEEE(text), text)
}

// The reasons why a line is invalid.
var (
	errChecksum = errors.New("wrong checksum")
	errJSON     = errors.New("invalid JSON")
	errPhase    = errors.New("unknown phase")
)

// parse decodes a line without its newline. Errors never quote the line, because it
// contains a token.
func parse(text []byte) (l line, err error) {
	if len(text) < checksumLength || string(text[:checksumLength]) != fmt.Sprintf("%08x ", crc32.ChecksumIEEE(text[checksumLength:])) {
		return l, errChecksum
	}
	if json.Unmarshal(text[checksumLength:], &l) != nil {
		return l, errJSON
	}

	if g := l.Grant; g != nil {
		g.Record.Phase = locker.Phase(max(0, slices.Index(phases, g.Phase)))
		g.Record.Token = store.TokenFromStore(g.Token)
		if g.Record.Phase == 0 {
			return l, errPhase
		}
	}
	return l, nil
}
