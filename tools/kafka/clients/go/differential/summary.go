// Reduces a response to the parts that must be equal.

package main

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// These are wording, addresses, random ids, or numbers that each broker counts in its own way.
var ignored = strings.Fields(`Version ThrottleMillis UnknownTags ErrorMessage Port ClusterID
	TopicID ProducerID LeaderEpoch MemberEpoch Epoch AssignmentEpoch HeartbeatIntervalMillis Dir Size`)

// summarize sorts the lists, and keeps only the code of anything that has failed.
func summarize(value reflect.Value, without []string) string {
	var parts []string
	switch value.Kind() {
	case reflect.Pointer:
		if value.IsNil() {
			return ""
		}
		return summarize(value.Elem(), without)
	case reflect.Slice:
		if bytes, isBytes := value.Interface().([]byte); isBytes {
			return fmt.Sprintf("%x", bytes)
		}
		for index := range value.Len() {
			parts = append(parts, summarize(value.Index(index), without))
		}
		slices.Sort(parts)
	case reflect.Struct:
		if code := value.FieldByName("ErrorCode"); code.IsValid() && !code.IsZero() {
			return fmt.Sprintf("error(%d)", code.Int())
		}
		for field, content := range value.Fields() {
			if field.Name == "RecordBatches" {
				clearLeaderEpochs(content.Bytes())
			}
			if !slices.Contains(ignored, field.Name) && !slices.Contains(without, field.Name) {
				parts = append(parts, field.Name+"="+summarize(content, without))
			}
		}
	default:
		return fmt.Sprint(value)
	}
	return fmt.Sprint(parts)
}

func clearLeaderEpochs(batches []byte) {
	for len(batches) > 0 {
		clear(batches[12:16])
		batches = batches[12+binary.BigEndian.Uint32(batches[8:]):]
	}
}
