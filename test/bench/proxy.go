package main

import (
	"context"
	"io"
	"net"
	"sync/atomic"
)

// countingProxy forwards TCP connections to a server that has no suitable counters.
type countingProxy struct {
	addr string

	bytes      atomic.Int64 // in both directions
	roundTrips atomic.Int64 // how often a client began to send, at first or after it had received data
}

func (r *runner) startCountingProxy(server string) *countingProxy {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	context.AfterFunc(r.ctx, func() { _ = listener.Close() })
	p := &countingProxy{addr: listener.Addr().String()}

	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(client, server)
		}
	}()
	return p
}

func (p *countingProxy) traffic() float64 { return float64(p.bytes.Load()) }

func (p *countingProxy) serve(client net.Conn, addr string) {
	defer client.Close()
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}

	var sending atomic.Bool
	go func() {
		defer server.Close()
		p.forward(server, client, func() {
			if !sending.Swap(true) {
				p.roundTrips.Add(1)
			}
		})
	}()
	p.forward(client, server, func() { sending.Store(false) })
}

// forward copies data until either side fails. It calls received before each write.
func (p *countingProxy) forward(to io.Writer, from io.Reader, received func()) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}

		p.bytes.Add(int64(n))
		received()
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}
