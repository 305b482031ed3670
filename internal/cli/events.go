package cli

import (
	"bufio"
	"cmp"
	"io"
	"strings"
)

// eventReader parses the server-sent events of a sidecar, whose data is always one line.
type eventReader struct {
	lines  *bufio.Scanner
	onLine func() // called for each line, including comments; may be nil
}

// next returns the next event, or the error that has ended the stream.
func (r eventReader) next() (kind string, data []byte, err error) {
	for r.lines.Scan() {
		if r.onLine != nil {
			r.onLine()
		}

		field, value, _ := strings.Cut(r.lines.Text(), ": ")
		switch field {
		case "event":
			kind = value
		case "data":
			return kind, []byte(value), nil
		}
	}
	return "", nil, cmp.Or(r.lines.Err(), io.EOF)
}
