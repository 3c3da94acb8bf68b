// Just enough of HTTP/2 (RFC 9113) for unary gRPC calls. A failed call has no message, so no header needs decoding.

package main

import (
	"encoding/binary"
	"slices"
)

// The types of frames.
const (
	frameData         = 0
	frameHeaders      = 1
	frameReset        = 3
	frameSettings     = 4
	framePing         = 6
	frameGoAway       = 7
	frameWindowUpdate = 8
)

const (
	preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

	flagEndStream, flagAcknowledges, flagEndHeaders = 1, 1, 4

	frameHeadBytes, framePayloadBytesMax = 9, 16 << 10
	messageHeadBytes                     = 5 // whether it is compressed, and its length
	// firstWindow is also that of each stream, which no request or reply exceeds.
	firstWindow, windowStep = 65535, 16 << 20

	// From HPACK (RFC 7541).
	indexedHeader, newIndexedHeader, staticTableLength = 0x80, 0x40, 61
)

type header struct{ name, value string }

type call struct {
	path           string
	request, reply []byte
	done           func(reply []byte)
}

// A channel is one connection. Any failure ends the program.
type channel struct {
	link       *link
	headers    []header // of every call, after its path
	indexed    []header // HPACK's dynamic table, into which all headers fit
	nextStream uint32
	maySend    int // what is left of the connection's windows
	mayReceive int
	blocked    []*call
	calls      map[uint32]*call
	output     []byte
}

func openChannel(token string) *channel {
	c := &channel{nextStream: 1, maySend: firstWindow, mayReceive: firstWindow, calls: map[uint32]*call{}}
	config, scheme := tlsConfig("h2"), "http"
	if config != nil {
		scheme = "https"
	}
	c.headers = []header{
		{":method", "POST"}, {":scheme", scheme}, {":authority", host},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	}
	if token != "" {
		c.headers = append(c.headers, header{"token", token})
	}
	c.link = must(dial(config, c))
	c.output = []byte(preface)
	c.appendFrame(frameSettings, 0, 0, nil)
	c.flush()
	return c
}

// call sends a message, and later passes the reply's message to done.
func (c *channel) call(path string, message []byte, done func(reply []byte)) {
	request := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	c.blocked = append(c.blocked, &call{path: path, request: request, done: done})
	c.flush()
}

// flush sends the waiting frames, and the calls that the window allows.
func (c *channel) flush() {
	if c.mayReceive < windowStep {
		c.appendFrame(frameWindowUpdate, 0, 0, binary.BigEndian.AppendUint32(nil, windowStep))
		c.mayReceive += windowStep
	}
	for len(c.blocked) > 0 && len(c.blocked[0].request) <= c.maySend {
		c.appendCall(c.blocked[0])
		c.blocked = c.blocked[1:]
	}
	c.link.write(c.output)
	c.output = c.output[:0]
}

func (c *channel) appendCall(next *call) {
	block := c.appendHeader(nil, header{":path", next.path})
	for _, each := range c.headers {
		block = c.appendHeader(block, each)
	}
	c.appendFrame(frameHeaders, flagEndHeaders, c.nextStream, block)
	rest := next.request
	for ; len(rest) > framePayloadBytesMax; rest = rest[framePayloadBytesMax:] {
		c.appendFrame(frameData, 0, c.nextStream, rest[:framePayloadBytesMax])
	}
	c.appendFrame(frameData, flagEndStream, c.nextStream, rest)
	c.calls[c.nextStream] = next
	c.nextStream += 2
	c.maySend -= len(next.request)
}

// appendHeader appends a header in full the first time, and then as its index. Its parts must have under 127 bytes.
func (c *channel) appendHeader(block []byte, h header) []byte {
	if position := slices.Index(c.indexed, h); position >= 0 {
		return append(block, indexedHeader|byte(staticTableLength+len(c.indexed)-position))
	}
	c.indexed = append(c.indexed, h)
	block = append(block, newIndexedHeader)
	for _, part := range []string{h.name, h.value} {
		block = append(append(block, byte(len(part))), part...)
	}
	return block
}

func (c *channel) appendFrame(frameType, flags byte, stream uint32, payload []byte) {
	c.output = binary.BigEndian.AppendUint32(c.output, uint32(len(payload))<<8|uint32(frameType))
	c.output = binary.BigEndian.AppendUint32(append(c.output, flags), stream)
	c.output = append(c.output, payload...)
}

func (c *channel) consume(unread []byte) int {
	if len(unread) < frameHeadBytes {
		return 0
	}
	end := frameHeadBytes + int(binary.BigEndian.Uint32(unread)>>8)
	if len(unread) < end {
		return 0
	}
	c.takeFrame(unread[3], unread[4], binary.BigEndian.Uint32(unread[5:]), unread[frameHeadBytes:end])
	return end
}

func (c *channel) takeFrame(frameType, flags byte, stream uint32, payload []byte) {
	switch current := c.calls[stream]; {
	case frameType == frameData && current != nil:
		current.reply = append(current.reply, payload...)
		c.mayReceive -= len(payload)
	case frameType == frameHeaders && flags&flagEndStream != 0 && current != nil:
		if len(current.reply) < messageHeadBytes {
			exit(statusFailed, "The server has refused a call of %s.", current.path)
		}
		delete(c.calls, stream)
		current.done(current.reply[messageHeadBytes:])
	case frameType == frameSettings && flags&flagAcknowledges == 0:
		c.appendFrame(frameSettings, flagAcknowledges, 0, nil)
		c.flush()
	case frameType == framePing && flags&flagAcknowledges == 0:
		c.appendFrame(framePing, flagAcknowledges, 0, payload)
		c.flush()
	case frameType == frameWindowUpdate && stream == 0:
		c.maySend += int(binary.BigEndian.Uint32(payload))
		c.flush()
	case frameType == frameGoAway, frameType == frameReset && current != nil:
		exit(statusFailed, "The server has ended a call or the connection: %q.", payload)
	}
}

func (c *channel) closed(reason error) {
	exit(statusFailed, "The connection has ended: %v.", reason)
}
