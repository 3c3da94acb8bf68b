// A client of etcd's service KV, whose messages are in api/etcdserverpb/rpc.proto and api/mvccpb/kv.proto of etcd.

package main

import "encoding/binary"

// keyPrefix begins the range of keys that bench/harness/etcd.py grants to the user.
const keyPrefix = "item-"

// The numbers of the fields, by message.
const (
	requestKey, putValue = 1, 2
	txnSuccess           = 2
	operationPut         = 2
	rangeKeyValues       = 2
	keyValueValue        = 5
)

// The wire types of protocol buffers that these messages have.
const wireVarint, wireBytes = 0, 2

// An etcdClient makes all calls on one connection, as etcd's own client does.
type etcdClient struct {
	load    *load
	channel *channel
}

func newEtcdClient(l *load) *etcdClient {
	return &etcdClient{load: l, channel: openChannel(*secret)}
}

func (e *etcdClient) send(r *request) {
	method, message := e.encode(r)
	e.channel.call("/etcdserverpb.KV/"+method, message, func(reply []byte) {
		var value []byte
		if r.kind == get {
			value = findField(findField(reply, rangeKeyValues), keyValueValue)
		}
		e.load.succeeded(r, value)
	})
}

func (e *etcdClient) encode(r *request) (method string, message []byte) {
	switch r.kind {
	case get:
		return "Range", keyField(r.number) // it is linearizable unless it says otherwise
	case put:
		return "Put", e.putMessage(r.number, r.version)
	}
	for offset := range r.count {
		operation := appendField(nil, operationPut, e.putMessage(r.number+offset, r.version))
		message = appendField(message, txnSuccess, operation)
	}
	return "Txn", message
}

func (e *etcdClient) putMessage(number int, version byte) []byte {
	return appendField(keyField(number), putValue, e.load.items.value(number, version))
}

func keyField(number int) []byte {
	return appendField(nil, requestKey, []byte(keyPrefix+keyOf(number)))
}

func appendField(message []byte, number uint64, value []byte) []byte {
	message = binary.AppendUvarint(message, number<<3|wireBytes)
	message = binary.AppendUvarint(message, uint64(len(value)))
	return append(message, value...)
}

// findField returns the bytes of a message's first field with this number, or nil if there is none.
func findField(message []byte, number uint64) []byte {
	takeVarint := func() uint64 {
		value, length := binary.Uvarint(message)
		if length <= 0 {
			exit(statusFailed, "A reply of etcd is damaged.")
		}
		message = message[length:]
		return value
	}
	for len(message) > 0 {
		tag, length := takeVarint(), takeVarint()
		switch {
		case tag&7 == wireVarint:
			continue
		case tag&7 != wireBytes || length > uint64(len(message)):
			exit(statusFailed, "A reply of etcd is damaged.")
		case tag>>3 == number:
			return message[:length]
		}
		message = message[length:]
	}
	return nil
}
