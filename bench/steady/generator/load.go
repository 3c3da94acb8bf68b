// Sends each request when it is due, repeats those that fail, and traces the others.

package main

import (
	"bufio"
	"fmt"
	"iter"
	"math/rand/v2"
	"syscall"
	"time"
)

const retryDelay = int64(50 * time.Millisecond)

type kind string

const (
	get   kind = "get"
	put   kind = "put"
	batch kind = "batch"
)

// A request is for count items from number on. Its times are nanoseconds of the monotonic clock.
type request struct {
	kind                    kind
	number, count           int
	version                 byte
	id                      uint64 // the same in all attempts
	due, firstSent, retryAt int64
	refusals, reconnections int
}

// A client speaks one protocol. It answers each send with one call of its load's succeeded, refused or disconnected.
type client interface {
	send(*request)
}

type load struct {
	client       client
	items        *items
	trace        *bufio.Writer
	underWay     int        // at most -connections, including the retries
	retries      []*request // in the order of their times
	lastProgress int64      // when an attempt last ended, or the only request under way began
	stoppedAt    int64
}

// stopAtEndOfInput ends the arrivals when standard input closes. Requests that were due by then are still sent.
func (l *load) stopAtEndOfInput() {
	watch(syscall.Stdin, func() {
		l.stoppedAt = now()
		closeWatched(syscall.Stdin)
	})
}

// run sends the requests, and waits for their answers. Those that are overdue need no queue: they are drawn later.
func (l *load) run(arrivals iter.Seq[*request]) {
	for r := range arrivals {
		if !l.awaitTurn(r) {
			break
		}
		l.begin(r)
	}
	for l.underWay > 0 {
		l.handleEvents(now() + int64(*patience))
	}
}

// awaitTurn waits until a request is due and a connection is free. It returns false if the load has stopped earlier.
func (l *load) awaitTurn(r *request) bool {
	for {
		switch {
		case l.stoppedAt != 0 && (r.due == whenFree || r.due > l.stoppedAt):
			return false
		case l.stoppedAt != 0 && now()-l.stoppedAt > int64(*patience):
			exit(statusFailed, "The server is more than %v behind this load.", *patience)
		case l.underWay == *connections:
			l.handleEvents(now() + int64(*patience))
		case now() < r.due:
			l.handleEvents(r.due)
		default:
			return true
		}
	}
}

// handleEvents waits for answers until the deadline at most, and repeats the requests whose delay is over.
func (l *load) handleEvents(deadline int64) {
	if len(l.retries) > 0 {
		deadline = min(deadline, l.retries[0].retryAt)
	}
	poll(max(0, deadline-now()))
	for len(l.retries) > 0 && l.retries[0].retryAt <= now() {
		r := l.retries[0]
		l.retries = l.retries[1:]
		l.client.send(r)
	}
	if l.underWay > 0 && now()-l.lastProgress > int64(*patience) {
		exit(statusFailed, "The server has not answered for %v.", *patience)
	}
}

func (l *load) begin(r *request) {
	r.id, r.firstSent = rand.Uint64(), now()
	if r.due == whenFree {
		r.due = r.firstSent
	}
	if l.underWay == 0 {
		l.lastProgress = r.firstSent
	}
	l.underWay++
	l.items.begin(r)
	l.client.send(r)
}

// succeeded takes an answer. The value is that of a get, and nil if it has found no item.
func (l *load) succeeded(r *request, value []byte) {
	l.lastProgress = now()
	l.underWay--
	if r.kind == get {
		l.items.verify(r, value)
	} else {
		l.items.acknowledge(r)
	}
	if l.trace != nil {
		fmt.Fprintln(l.trace, r.kind, r.due, l.lastProgress-r.due, r.refusals, r.reconnections)
	}
}

// refused takes an error after which an SDK would try again.
func (l *load) refused(r *request, reason error) {
	r.refusals++
	l.retry(r, reason)
}

// disconnected takes the end of a request's connection, or the failure to open one.
func (l *load) disconnected(r *request, reason error) {
	r.reconnections++
	l.retry(r, reason)
}

func (l *load) retry(r *request, reason error) {
	if now()-r.firstSent > int64(*patience) {
		exit(statusFailed, "A %s has failed for %v: %v.", r.kind, *patience, reason)
	}
	l.lastProgress = now()
	r.retryAt = l.lastProgress + retryDelay
	l.retries = append(l.retries, r)
}
