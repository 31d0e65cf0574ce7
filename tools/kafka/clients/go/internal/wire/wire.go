// Package wire sends exactly the requests that it is given.
package wire

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"log"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Must ends the program after an error.
func Must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Connection is one connection to a broker.
type Connection struct{ socket net.Conn }

// Connect opens a connection.
func Connect(address string) Connection {
	return Connection{Must(net.Dial("tcp", address))}
}

// Close closes the connection.
func (c Connection) Close() {
	Must(0, c.socket.Close())
}

// Call sends a request in the version that it has, and waits for the response.
func (c Connection) Call(request kmsg.Request) kmsg.Response {
	Must(0, c.socket.SetDeadline(time.Now().Add(2*time.Minute)))
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("differential"))
	Must(c.socket.Write(formatter.AppendRequest(nil, request, 0)))
	var length uint32
	Must(0, binary.Read(c.socket, binary.BigEndian, &length))
	frame := make([]byte, length)
	Must(io.ReadFull(c.socket, frame))
	headerBytes := 4
	if request.IsFlexible() {
		headerBytes++
	}
	response := request.ResponseKind()
	return Must(response, response.ReadFrom(frame[headerBytes:]))
}

// Seal encodes a batch with its length and its CRC.
func Seal(batch kmsg.RecordBatch) []byte {
	bytes, table := batch.AppendTo(nil), crc32.MakeTable(crc32.Castagnoli)
	binary.BigEndian.PutUint32(bytes[8:], uint32(len(bytes)-12))
	binary.BigEndian.PutUint32(bytes[17:], crc32.Checksum(bytes[21:], table))
	return bytes
}
