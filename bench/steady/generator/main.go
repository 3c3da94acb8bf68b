// Command generator sends consistent gets and puts of 1 KB to a server on 127.0.0.1, and checks every answer.
// bench/steady/generating.py builds and drives it. Read load.go first.
//
// It prints "ready" once its connections are open, and sends requests until its standard input ends. One thread does
// everything, to leave the cores to the servers. It needs Linux 5.11.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"time"
)

// The exit statuses.
const (
	statusFailed    = 1
	statusUsage     = 2
	statusWrongItem = 3
)

// garbageBytesMax makes collections rare. Each one is short, since the items lie outside the heap.
const garbageBytesMax = 64 << 20

var (
	port      = flag.Int("port", 0, "the server's port")
	isEtcd    = flag.Bool("etcd", false, "speak etcd's gRPC instead of DynamoDB's API")
	authority = flag.String("authority", "", "use TLS, and trust the certificate in this file")
	accessKey = flag.String("access-key", "bench", "the id of the key that signs requests")
	secret    = flag.String("secret", "", "that key's secret, or etcd's token")
	table     = flag.String("table", "items", "the table's name")

	versionsPath = flag.String("versions", "", "the file with each item's version, which puts update")
	textPath     = flag.String("text", "", "the file from which values are cut")
	itemCount    = flag.Int("items", 0, "use the items with numbers below this")
	reserved     = flag.Int("reserved", 0, "leave the multiples of this number to another writer")

	fills       = flag.Bool("fill", false, "only put the first version of all items")
	gets        = flag.Float64("gets", 0, "gets a second")
	puts        = flag.Float64("puts", 0, "puts a second")
	isClosed    = flag.Bool("closed", false, "keep all connections busy; -gets and -puts then give only the mix")
	connections = flag.Int("connections", 128, "the most requests under way; later ones wait")
	seed        = flag.Uint64("seed", 1, "of the arrivals and keys")
	patience    = flag.Duration("patience", time.Minute, "give up when a request has no answer for this long")
	tracePath   = flag.String("trace", os.DevNull, "write a line for each request to this file")
)

func exit(status int, format string, values ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", values...)
	os.Exit(status)
}

// check ends the program after an error.
func check(err error) {
	if err != nil {
		exit(statusFailed, "The generator failed: %v.", err)
	}
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}

func parseFlags() {
	flag.Parse()
	switch {
	case *port <= 0 || *versionsPath == "" || *textPath == "":
		exit(statusUsage, "Give -port, -versions and -text.")
	case *connections < 1 || *itemCount <= 2**connections:
		exit(statusUsage, "There must be a connection, and more than two items for each.")
	case *reserved < 0 || *reserved == 1:
		exit(statusUsage, "-reserved must be 0, or at least 2.")
	case !*fills && !(*gets >= 0 && *puts >= 0 && *gets+*puts > 0):
		exit(statusUsage, "-gets or -puts must be above 0, and neither below.")
	}
}

// tlsConfig returns a client's configuration for this application protocol, or nil without -authority.
func tlsConfig(protocol string) *tls.Config {
	if *authority == "" {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(*authority)))
	return &tls.Config{RootCAs: roots, ServerName: host, NextProtos: []string{protocol}, DynamicRecordSizingDisabled: true}
}

func main() {
	parseFlags()
	runtime.GOMAXPROCS(1)
	runtime.LockOSThread()
	sharpenTimers()
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(garbageBytesMax)

	l := &load{items: openItems(*versionsPath, *textPath)}
	if *isEtcd {
		l.client = newEtcdClient(l)
	} else {
		l.client = newDynamoClient(l)
	}
	if *fills {
		l.run(batches(*itemCount))
		return
	}
	l.run(burstOfGets(*connections))
	l.trace = bufio.NewWriterSize(must(os.Create(*tracePath)), 64<<10)
	l.stopAtEndOfInput()
	fmt.Println("ready")
	l.run(mixedArrivals(*gets, *puts, *isClosed))
	check(l.trace.Flush())
}
