// Which requests are due, and when.

package main

import (
	"iter"
	"math/rand/v2"
)

const (
	batchSize = 25
	// whenFree is the due time of a request that is sent as soon as a connection is free.
	whenFree = 0
)

// mixedArrivals yields gets and puts without end. In an open loop they are due at random times, as a Poisson process.
func mixedArrivals(getRate, putRate float64, isClosed bool) iter.Seq[*request] {
	return func(yield func(*request) bool) {
		dice, rate, due := rand.New(rand.NewPCG(*seed, 0)), getRate+putRate, now()
		for {
			r := &request{kind: get, due: whenFree}
			if dice.Float64()*rate < putRate {
				r.kind = put
			}
			if !isClosed {
				due += int64(1e9 * dice.ExpFloat64() / rate)
				r.due = due
			}
			if !yield(r) {
				return
			}
		}
	}
}

// burstOfGets yields gets that are all due at once, which opens as many connections.
func burstOfGets(count int) iter.Seq[*request] {
	return func(yield func(*request) bool) {
		for range count {
			if !yield(&request{kind: get, due: whenFree}) {
				return
			}
		}
	}
}

// batches yields the requests that put the first version of so many items.
func batches(count int) iter.Seq[*request] {
	return func(yield func(*request) bool) {
		for first := 0; first < count; first += batchSize {
			if !yield(&request{kind: batch, due: whenFree, number: first, count: min(batchSize, count-first)}) {
				return
			}
		}
	}
}
