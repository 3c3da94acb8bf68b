//go:build counter

package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
)

// TestMain counts visits with the manual's client, in a number of goroutines, until its input ends. It prints a line
// for each call: "ok", or the error. It is built as a test because the manual's program has the function main.
func TestMain(*testing.M) {
	callers, err := strconv.Atoi(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	db := connect(ctx)
	var stopped atomic.Bool
	var group sync.WaitGroup
	for range callers {
		group.Go(func() {
			for !stopped.Load() {
				if _, err := visit(ctx, db, "home"); err != nil {
					fmt.Println(err)
				} else {
					fmt.Println("ok")
				}
			}
		})
	}
	io.Copy(io.Discard, os.Stdin)
	stopped.Store(true)
	group.Wait()
}
