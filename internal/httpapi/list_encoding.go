package httpapi

import (
	"bufio"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"io"
	"net/http"
)

// writeLongJSON writes a value in parts, with the result of json.Marshal. That function would need
// several times the size of the value, for each client, and faster than the memory gauge can notice.
func writeLongJSON(w io.Writer, value any) error {
	return jsonv2.MarshalWrite(w, value, json.DefaultOptionsV1())
}

// sendLongEvent sends a server-sent event whose data is too long for formatEvent.
func sendLongEvent(w http.ResponseWriter, name string, data any) error {
	out := bufio.NewWriter(w) // it keeps the first write error for Flush
	_, _ = out.WriteString("event: " + name + "\ndata: ")
	_ = writeLongJSON(out, data)
	_, _ = out.WriteString("\n\n")

	if err := out.Flush(); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}
