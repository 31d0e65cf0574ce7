// A broker, and the versions of each API that it serves.

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"palisade/clients/internal/wire"
)

type versions struct{ first, last int16 }

type broker struct {
	wire.Connection
	versions map[int16]versions
}

func connect(address string) *broker {
	b := &broker{wire.Connect(address), map[int16]versions{}}
	for _, api := range b.Call(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys {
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
