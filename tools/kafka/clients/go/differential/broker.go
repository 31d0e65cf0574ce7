// A connection that sends exactly the requests that it is given.

package main

import (
	"encoding/binary"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type versions struct{ first, last int16 }

type broker struct {
	socket   net.Conn
	versions map[int16]versions
}

func connect(address string) *broker {
	b := &broker{must(net.Dial("tcp", address)), map[int16]versions{}}
	for _, api := range b.call(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys {
		b.versions[api.ApiKey] = versions{api.MinVersion, api.MaxVersion}
	}
	return b
}

// shareVersions limits both brokers to the versions that they have in common.
func shareVersions(a, b *broker) {
	for key, own := range b.versions {
		other := a.versions[key]
		b.versions[key] = versions{max(own.first, other.first), min(own.last, other.last)}
	}
	a.versions = b.versions
}

func (b *broker) call(request kmsg.Request) kmsg.Response {
	must(0, b.socket.SetDeadline(time.Now().Add(time.Minute)))
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("differential"))
	must(b.socket.Write(formatter.AppendRequest(nil, request, 0)))
	var length uint32
	must(0, binary.Read(b.socket, binary.BigEndian, &length))
	frame := make([]byte, length)
	must(io.ReadFull(b.socket, frame))
	headerBytes := 4
	if request.IsFlexible() {
		headerBytes++
	}
	response := request.ResponseKind()
	return must(response, response.ReadFrom(frame[headerBytes:]))
}
