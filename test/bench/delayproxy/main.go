// Command delayproxy forwards TCP connections to a server and delays their data, as a network
// would. It is a process of its own, so that it costs each client the same.
package main

import (
	"bytes"
	"flag"
	"log"
	"net"
	"net/http"
	"time"
)

func main() {
	listen := flag.String("listen", "", "`address` for clients")
	admin := flag.String("admin", "", "`address` that responds to HTTP requests once the proxy is ready")
	server := flag.String("server", "", "`address` of the server")
	roundTrip := flag.Duration("round-trip", 0, "delay of both directions together")
	flag.Parse()

	listener, err := net.Listen("tcp", *listen)
	check(err)
	go func() {
		check(http.ListenAndServe(*admin, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	}()

	for {
		client, err := listener.Accept()
		check(err)
		go serve(client, *server, *roundTrip)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func serve(client net.Conn, addr string, roundTrip time.Duration) {
	time.Sleep(roundTrip) // the TCP handshake
	server, err := net.Dial("tcp", addr)
	if err != nil {
		_ = client.Close()
		return
	}

	go forward(server, client, roundTrip/2)
	forward(client, server, roundTrip/2)
}

// forward copies data after a delay, without limiting the bandwidth.
func forward(to, from net.Conn, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 4096)
	defer close(packets)

	go func() {
		defer to.Close()
		timer := newTimer()
		defer timer.close()

		for p := range packets {
			timer.sleepUntil(p.due)
			_, _ = to.Write(p.data) // the opposite direction notices a failure
		}
	}()

	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}
