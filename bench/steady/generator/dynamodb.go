// A client of DynamoDB's API over HTTP/1.1.

package main

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"slices"
	"strconv"
)

const (
	sortKey   = `"sk":{"S":"0"}`
	dataStart = `"data":{"S":"`
	// answerBytes is the length of the answer to a get that finds an item.
	answerBytes = len(`{"Item":{"pk":{"S":"0123456789abcdef"},`+sortKey+`,`+dataStart+`"}}}`) + valueBytes
)

// throttlingErrors are those of the status 400 after which SDKs try again.
var throttlingErrors = []string{"ThrottlingException", "ProvisionedThroughputExceededException", "RequestLimitExceeded"}

// A dynamoClient has a pool of connections, and reuses the newest idle one, as SDKs do.
type dynamoClient struct {
	load   *load
	config *tls.Config
	signer signer
	idle   []*connection
	body   []byte
}

type connection struct {
	client  *dynamoClient
	link    *link
	request *request // nil while it is idle
}

func newDynamoClient(l *load) *dynamoClient {
	return &dynamoClient{load: l, config: tlsConfig("http/1.1")}
}

func (d *dynamoClient) send(r *request) {
	c, err := d.takeConnection()
	if err != nil {
		d.load.disconnected(r, err)
		return
	}
	c.request = r
	operation := d.encodeBody(r)
	c.link.write(d.signer.encode(r, operation, d.body))
}

func (d *dynamoClient) takeConnection() (c *connection, err error) {
	if last := len(d.idle) - 1; last >= 0 {
		c, d.idle = d.idle[last], d.idle[:last]
		return c, nil
	}
	c = &connection{client: d}
	c.link, err = dial(d.config, c)
	return c, err
}

// encodeBody writes a request's JSON to d.body, and returns its operation.
func (d *dynamoClient) encodeBody(r *request) string {
	switch r.kind {
	case get:
		const format = `{"TableName":"%s","Key":{%s,` + sortKey + `},"ConsistentRead":true}`
		d.body = fmt.Appendf(d.body[:0], format, *table, partitionKey(r.number))
		return "GetItem"
	case put:
		d.body = fmt.Appendf(d.body[:0], `{"TableName":"%s","Item":`, *table)
		d.appendItem(r.number, r.version)
		d.body = append(d.body, '}')
		return "PutItem"
	}
	d.body = fmt.Appendf(d.body[:0], `{"RequestItems":{"%s":[`, *table)
	for offset := range r.count {
		d.body = append(d.body, `{"PutRequest":{"Item":`...)
		d.appendItem(r.number+offset, r.version)
		d.body = append(d.body, `}},`...)
	}
	d.body = append(bytes.TrimSuffix(d.body, []byte(",")), `]}}`...)
	return "BatchWriteItem"
}

func (d *dynamoClient) appendItem(number int, version byte) {
	const format = `{%s,` + sortKey + `,` + dataStart + `%s"}}`
	d.body = fmt.Appendf(d.body, format, partitionKey(number), d.load.items.value(number, version))
}

func partitionKey(number int) string {
	return `"pk":{"S":"` + keyOf(number) + `"}`
}

func (c *connection) consume(unread []byte) int {
	head, rest, hasHead := bytes.Cut(unread, []byte("\r\n\r\n"))
	if !hasHead {
		return 0
	}
	length := contentLength(head)
	if len(rest) < length {
		return 0
	}
	if r := c.request; r != nil { // a server may also say why it closes an idle connection
		c.request, c.client.idle = nil, append(c.client.idle, c)
		_, status, _ := bytes.Cut(head, []byte(" "))
		c.client.takeAnswer(r, status, rest[:length])
	}
	return len(unread) - len(rest) + length
}

func (c *connection) closed(reason error) {
	if c.request != nil {
		c.client.load.disconnected(c.request, reason)
	}
	c.client.idle = slices.DeleteFunc(c.client.idle, func(other *connection) bool { return other == c })
}

func contentLength(head []byte) int {
	for line := range bytes.Lines(head) {
		if name, value, _ := bytes.Cut(line, []byte(":")); bytes.EqualFold(name, []byte("content-length")) {
			return int(must(strconv.ParseUint(string(bytes.TrimSpace(value)), 10, 31)))
		}
	}
	exit(statusFailed, "An answer has no length: %.300q.", head)
	return 0
}

// takeAnswer passes an answer on to the load. status is the answer's head from the status code on.
func (d *dynamoClient) takeAnswer(r *request, status, body []byte) {
	has := func(text string) bool { return bytes.Contains(body, []byte(text)) }
	isSuccess := bytes.HasPrefix(status, []byte("200"))
	switch {
	case isSuccess && r.kind == get:
		d.load.succeeded(r, valueIn(body, r.number))
	case isSuccess && (r.kind == put || has(`"UnprocessedItems":{}`)):
		d.load.succeeded(r, nil)
	case isSuccess || bytes.HasPrefix(status, []byte("5")) || slices.ContainsFunc(throttlingErrors, has):
		d.load.refused(r, fmt.Errorf("%.3s %.300s", status, body))
	default:
		exit(statusFailed, "A %s was answered with %.3s %.300s", r.kind, status, body)
	}
}

// valueIn returns the data in the answer to a get, or nil if it has no item. It ends the program unless the item has
// its key and nothing else. Parsing the JSON would cost more than the rest of the request.
func valueIn(body []byte, number int) []byte {
	if string(body) == "{}" {
		return nil
	}
	_, rest, _ := bytes.Cut(body, []byte(dataStart))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	hasKey := bytes.Contains(body, []byte(partitionKey(number))) && bytes.Contains(body, []byte(sortKey))
	if !hasKey || len(value) != valueBytes || len(body) != answerBytes {
		exit(statusWrongItem, "A consistent get found item %d wrong: %.200s", number, body)
	}
	return value
}
