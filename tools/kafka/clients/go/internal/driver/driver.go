// Package driver has what the programs for the Go clients share. Each program takes
// `COMMAND BOOTSTRAP TOPIC [GROUP PROTOCOL ISOLATION]`.
package driver

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

// Header is a record's header.
type Header struct {
	Name  string
	Value []byte
}

// Record travels as the JSON array [partition, offset, key, value, headers].
type Record struct {
	Partition  int32
	Offset     int64
	Key, Value []byte
	Headers    []Header
}

// Check ends the program after an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Run calls the function that the arguments name. The context of a consumer ends at SIGTERM.
func Run(
	produce func(brokers []string, topic string, records []Record),
	consume func(running context.Context, brokers []string, topic, group, protocol string),
) {
	brokers, topic := strings.Split(os.Args[2], ","), os.Args[3]
	if os.Args[1] != "consume" {
		produce(brokers, topic, readRecords())
		return
	}
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	consume(running, brokers, topic, os.Args[4], os.Args[5])
}

// Transacts returns whether each record is to be produced in a transaction of its own.
func Transacts() bool {
	return os.Args[1] == "transact"
}

// Commits returns whether all records are to be produced in one transaction, and read back.
func Commits() bool {
	return os.Args[1] == "commit"
}

// ReadsCommitted returns whether the consumer is to skip open and aborted transactions.
func ReadsCommitted() bool {
	return os.Args[6] == "read_committed"
}

func bytesOf(text any) []byte {
	if text == nil {
		return nil
	}
	return []byte(text.(string))
}

func textOf(bytes []byte) any {
	if bytes == nil {
		return nil
	}
	return string(bytes)
}

func readRecords() []Record {
	var rows [][]any
	Check(json.NewDecoder(os.Stdin).Decode(&rows))
	var records []Record
	for _, row := range rows {
		record := Record{Key: bytesOf(row[2]), Value: bytesOf(row[3])}
		record.Partition = int32(row[0].(float64))
		record.Offset = int64(row[1].(float64))
		for _, pair := range row[4].([]any) {
			name, value := pair.([]any)[0].(string), bytesOf(pair.([]any)[1])
			record.Headers = append(record.Headers, Header{name, value})
		}
		records = append(records, record)
	}
	return records
}

func report(kind string, content any) {
	line, err := json.Marshal(content)
	Check(err)
	fmt.Println(kind, string(line))
}

// ReportAssigned prints all partitions that the consumer holds.
func ReportAssigned(partitions []int32) {
	report("assigned", append([]int32{}, partitions...))
}

// Report prints a record that was consumed.
func (r Record) Report() {
	headers := [][]any{}
	for _, header := range r.Headers {
		headers = append(headers, []any{header.Name, textOf(header.Value)})
	}
	report("record", []any{r.Partition, r.Offset, textOf(r.Key), textOf(r.Value), headers})
}
