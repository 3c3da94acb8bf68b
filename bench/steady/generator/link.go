// A connection on the loopback address, with or without TLS.

package main

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"unsafe"
)

const (
	host      = "127.0.0.1"
	readBytes = 16 << 10
)

// A socket blocks in writes, and in reads until it is watched. Then it reads once for each event.
type socket struct {
	net.Conn   // nil, since TLS calls only Read and Write
	descriptor int
	isWatched  bool
	isReadable bool
}

// errDrained ends the reads of one event. TLS can go on after an error that is temporary, as this one is.
const errDrained = syscall.EINTR

func (s *socket) transfer(call uintptr, data []byte) (int, error) {
	for {
		count, _, errno := syscall.RawSyscall(call, uintptr(s.descriptor), uintptr(unsafe.Pointer(&data[0])), uintptr(len(data)))
		switch {
		case errno == syscall.EINTR:
			continue
		case errno != 0:
			return 0, errno
		case count == 0:
			return 0, io.EOF
		}
		return int(count), nil
	}
}

func (s *socket) Read(into []byte) (int, error) {
	if s.isWatched && !s.isReadable {
		return 0, errDrained
	}
	s.isReadable = false
	return s.transfer(syscall.SYS_READ, into)
}

func (s *socket) Write(data []byte) (int, error) {
	written := 0
	for written < len(data) {
		count, err := s.transfer(syscall.SYS_WRITE, data[written:])
		if err != nil {
			return written, err
		}
		written += count
	}
	return written, nil
}

// A receiver takes what arrives on a link.
type receiver interface {
	// consume takes the first message of the unread bytes, and returns its length, or 0 if it is incomplete.
	consume(unread []byte) int
	// closed says that the link has ended.
	closed(reason error)
}

type link struct {
	socket   *socket
	stream   io.ReadWriter
	receiver receiver
	unread   []byte
}

// dial opens a link to the server. Nothing else happens meanwhile, so a load opens its links before it is traced.
func dial(config *tls.Config, to receiver) (*link, error) {
	descriptor := must(syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0))
	check(syscall.SetsockoptInt(descriptor, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1))
	l := &link{socket: &socket{descriptor: descriptor}, receiver: to}
	if err := l.connect(config); err != nil {
		check(syscall.Close(descriptor))
		return nil, err
	}
	l.socket.isWatched = true
	watch(descriptor, l.read)
	return l, nil
}

func (l *link) connect(config *tls.Config) error {
	address := syscall.SockaddrInet4{Port: *port, Addr: netip.MustParseAddr(host).As4()}
	if err := syscall.Connect(l.socket.descriptor, &address); err != nil {
		return err
	}
	if config == nil {
		l.stream = l.socket
		return nil
	}
	secured := tls.Client(l.socket, config)
	l.stream = secured
	err := secured.Handshake()
	if _, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err); isUntrusted {
		check(err)
	}
	return err
}

// write sends the data. If the connection has ended, the next read reports that.
func (l *link) write(data []byte) {
	_, _ = l.stream.Write(data)
}

func (l *link) read() {
	var err error
	for l.socket.isReadable = true; err == nil; {
		var count int
		l.unread = slices.Grow(l.unread, readBytes)
		count, err = l.stream.Read(l.unread[len(l.unread):cap(l.unread)])
		l.unread = l.unread[:len(l.unread)+count]
	}
	rest := l.unread
	for used := l.receiver.consume(rest); used > 0; used = l.receiver.consume(rest) {
		rest = rest[used:]
	}
	l.unread = l.unread[:copy(l.unread, rest)]
	if !errors.Is(err, errDrained) {
		closeWatched(l.socket.descriptor)
		l.receiver.closed(err)
	}
}
