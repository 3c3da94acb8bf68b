// Encodes requests of DynamoDB's API with the headers that boto3 sends, and AWS's Signature Version 4.

package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"hash"
	"time"
)

const (
	region        = "us-east-1"
	signedHeaders = "content-type;host;x-amz-date;x-amz-target"
	contentType   = "application/x-amz-json-1.0"
	targetPrefix  = "DynamoDB_20120810."
)

// A signer keeps what changes only once a second.
type signer struct {
	second      int64
	date, scope string
	keyed       hash.Hash
	output      []byte
}

func (s *signer) refresh(at time.Time) {
	s.second, s.date = at.Unix(), at.UTC().Format("20060102T150405Z")
	day := s.date[:len("20060102")]
	s.scope = day + "/" + region + "/dynamodb/aws4_request"
	s.keyed = hmac.New(sha256.New, []byte("AWS4"+*secret))
	for _, part := range []string{day, region, "dynamodb", "aws4_request"} {
		s.keyed.Write([]byte(part))
		s.keyed = hmac.New(sha256.New, s.keyed.Sum(nil))
	}
}

func (s *signer) signature(operation string, body []byte) []byte {
	const canonical = "POST\n/\n\ncontent-type:" + contentType + "\nhost:" + host + ":%d\nx-amz-date:%s\n" +
		"x-amz-target:" + targetPrefix + "%s\n\n" + signedHeaders + "\n%x"
	bodyDigest := sha256.Sum256(body)
	s.output = fmt.Appendf(s.output[:0], canonical, *port, s.date, operation, bodyDigest[:])
	requestDigest := sha256.Sum256(s.output)
	s.keyed.Reset()
	fmt.Fprintf(s.keyed, "AWS4-HMAC-SHA256\n%s\n%s\n%x", s.date, s.scope, requestDigest[:])
	return s.keyed.Sum(nil)
}

// encode returns the bytes of a request's next attempt, which are valid until the next call.
func (s *signer) encode(r *request, operation string, body []byte) []byte {
	const head = "POST / HTTP/1.1\r\n" +
		"host: " + host + ":%d\r\n" +
		"content-type: " + contentType + "\r\n" +
		"x-amz-date: %s\r\n" +
		"x-amz-target: " + targetPrefix + "%s\r\n" +
		"authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=" + signedHeaders + ", Signature=%x\r\n" +
		"accept-encoding: identity\r\n" +
		"user-agent: steady\r\n" +
		"amz-sdk-invocation-id: %036d\r\n" +
		"amz-sdk-request: attempt=%d\r\n" +
		"content-length: %d\r\n\r\n"
	if at := time.Now(); at.Unix() != s.second {
		s.refresh(at)
	}
	signature, attempt := s.signature(operation, body), 1+r.refusals+r.reconnections
	s.output = fmt.Appendf(s.output[:0], head, *port, s.date, operation, *accessKey, s.scope, signature, r.id, attempt, len(body))
	s.output = append(s.output, body...)
	return s.output
}
