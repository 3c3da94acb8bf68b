// What the server must hold. This follows bench/steady/items.py, with which it shares two files.

package main

import (
	"bytes"
	"crypto/sha3"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
)

const (
	valueBytes  = 975 // with the key and the names, an item has 1,000
	keyScramble = 0x9E3779B97F4A7C15

	absent, firstVersion, lastVersion = 0, 1, 255
)

// items knows each item's version. No two puts of an item overlap, so its versions have one order.
type items struct {
	versions []byte       // by number, the newest version that has been acknowledged or read
	writing  map[int]byte // by number, the version of a put that is under way
	text     []byte
	dice     *rand.Rand
}

func openItems(versionsPath, textPath string) *items {
	opened := &items{
		versions: mapFile(versionsPath),
		writing:  map[int]byte{},
		text:     mapFile(textPath),
		dice:     rand.New(rand.NewPCG(*seed, 1)),
	}
	if len(opened.versions) < *itemCount || len(opened.text) <= valueBytes {
		exit(statusUsage, "The file of versions needs a byte for each item, and the text over %d bytes.", valueBytes)
	}
	return opened
}

// mapFile shares a file with other processes, and reads it in now so that no request waits for a page.
func mapFile(path string) []byte {
	file := must(os.OpenFile(path, os.O_RDWR, 0))
	defer file.Close()
	const access, sharing = syscall.PROT_READ | syscall.PROT_WRITE, syscall.MAP_SHARED | syscall.MAP_POPULATE
	return must(syscall.Mmap(int(file.Fd()), 0, int(must(file.Stat()).Size()), access, sharing))
}

// keyOf returns an item's partition key. Consecutive numbers lie far apart.
func keyOf(number int) string {
	return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, uint64(number)*keyScramble))
}

func nextVersion(version byte) byte {
	return version%lastVersion + 1
}

// value returns the data of an item's version, or nil if that is absent.
func (i *items) value(number int, version byte) []byte {
	if version == absent {
		return nil
	}
	digest := sha3.SumSHAKE128(fmt.Appendf(nil, "%d %d", number, version), 8)
	start := binary.BigEndian.Uint64(digest) % uint64(len(i.text)-valueBytes)
	return i.text[start : start+valueBytes]
}

// begin chooses a request's item, and the version that it writes or may at least read.
func (i *items) begin(r *request) {
	if r.kind == batch {
		r.version = firstVersion
		return
	}
	r.number, r.count = i.choose(r.kind), 1
	r.version = i.versions[r.number]
	if r.version == absent {
		r.kind = get // another writer has yet to load the item
	}
	if r.kind == put {
		r.version = nextVersion(r.version)
		i.writing[r.number] = r.version
	}
}

func (i *items) choose(of kind) int {
	for {
		number := i.dice.IntN(*itemCount)
		isReserved := *reserved > 0 && number%*reserved == 0
		_, isBeingPut := i.writing[number]
		if !isReserved && (of == get || !isBeingPut) {
			return number
		}
	}
}

// acknowledge notes that a put or a batch has succeeded.
func (i *items) acknowledge(r *request) {
	for number := r.number; number < r.number+r.count; number++ {
		i.versions[number] = r.version
		delete(i.writing, number)
	}
}

// verify ends the program unless a get has returned a version that was current at some time while it was under way.
func (i *items) verify(r *request, value []byte) {
	newest, isBeingPut := i.writing[r.number]
	if !isBeingPut {
		newest = max(i.versions[r.number], firstVersion) // an absent item may just be loading
	}
	version := r.version
	for !bytes.Equal(value, i.value(r.number, version)) {
		if version == newest {
			exit(statusWrongItem, "A consistent get found item %d %s.", r.number, i.describeFault(r.number, value))
		}
		version = nextVersion(version)
	}
	if isBeingPut && version == newest {
		i.versions[r.number] = version // later gets must see it too, even before its put is acknowledged
	}
}

func (i *items) describeFault(number int, value []byte) string {
	if value == nil {
		return "missing"
	}
	for version := firstVersion; version <= lastVersion; version++ {
		if bytes.Equal(value, i.value(number, byte(version))) {
			return fmt.Sprintf("stale: version %d instead of %d", version, i.versions[number])
		}
	}
	return fmt.Sprintf("wrong: %.80q", value)
}
