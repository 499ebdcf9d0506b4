package rpc

import "sync/atomic"

// Traffic counts the requests and responses of a dialer's clients, without their handshakes.
type Traffic struct {
	Requests, Responses atomic.Int64
	BytesOut, BytesIn   atomic.Int64
}

const sizePrefix = 4

func (t *Traffic) sent(frame []byte) {
	if t != nil {
		t.Requests.Add(1)
		t.BytesOut.Add(int64(sizePrefix + len(frame)))
	}
}

func (t *Traffic) received(frame []byte) {
	if t != nil {
		t.Responses.Add(1)
		t.BytesIn.Add(int64(sizePrefix + len(frame)))
	}
}
