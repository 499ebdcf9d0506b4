package authz

import (
	"reflect"

	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// refusal is the response that fails a whole request.
func refusal(req protocol.Request, version int16, err *kerr.Error) protocol.Response {
	resp := broker.ErrorResponse(req, err)
	setError(reflect.ValueOf(resp).Elem(), err.Code)
	switch resp := resp.(type) {
	case *protocol.OffsetCommitResponse:
		resp.Topics = refuseAll(req.(*protocol.OffsetCommitRequest).Topics, err, refuseCommit)
	case *protocol.TxnOffsetCommitResponse:
		resp.Topics = refuseAll(req.(*protocol.TxnOffsetCommitRequest).Topics, err, refuseTxnCommit)
	case *protocol.OffsetFetchResponse:
		if version < 2 { // which has no error of its own
			resp.Topics = refuseAll(req.(*protocol.OffsetFetchRequest).Topics, err, refuseFetch)
		}
	case *protocol.ElectLeadersResponse:
		if version == 0 {
			resp.ErrorCode = kerr.None
		}
	case *protocol.FetchResponse:
		if version < 13 {
			resp.Responses = refuseAll(req.(*protocol.FetchRequest).Topics, err, refuseQuorumFetch)
		}
	case *protocol.AlterPartitionReassignmentsResponse:
		resp.Responses = refuseAll(req.(*protocol.AlterPartitionReassignmentsRequest).Topics, err, refuseReassignment)
	case *protocol.DescribeUserScramCredentialsResponse:
		for _, user := range req.(*protocol.DescribeUserScramCredentialsRequest).Users {
			r := add(&resp.Results)
			r.User, r.ErrorCode = user.Name, err.Code
		}
	case *protocol.InitProducerIdResponse:
		resp.ProducerEpoch = -1
	case *protocol.WriteTxnMarkersResponse:
		resp.Markers = refuseAll(req.(*protocol.WriteTxnMarkersRequest).Markers, err, refuseMarker)
	case *protocol.AlterReplicaLogDirsResponse:
		for _, dir := range req.(*protocol.AlterReplicaLogDirsRequest).Dirs {
			resp.Results = append(resp.Results, refuseAll(dir.Topics, err, refuseMove)...)
		}
	case *protocol.InitializeShareGroupStateResponse, *protocol.ReadShareGroupStateResponse, *protocol.WriteShareGroupStateResponse,
		*protocol.DeleteShareGroupStateResponse, *protocol.ReadShareGroupStateSummaryResponse:
		refuseShareState(reflect.ValueOf(req).Elem().FieldByName("Topics"), reflect.ValueOf(resp).Elem().FieldByName("Results"), err.Code)
	}
	return resp
}

// setError fills the error fields of a generated struct, if it has any. About fifty responses need
// nothing else, and the generated types have no common method for it.
func setError(result reflect.Value, code int16) {
	if field := result.FieldByName("ErrorCode"); field.IsValid() {
		field.SetInt(int64(code))
	}
	if field := result.FieldByName("ErrorMessage"); field.IsValid() {
		field.Set(reflect.ValueOf(message(code)))
	}
}

// refuseShareState serves the five APIs of the share coordinator, whose types differ only in name.
func refuseShareState(topics, results reflect.Value, code int16) {
	results.Set(reflect.MakeSlice(results.Type(), topics.Len(), topics.Len()))
	for i := range topics.Len() {
		results.Index(i).FieldByName("TopicId").Set(topics.Index(i).FieldByName("TopicId"))
		asked, failed := topics.Index(i).FieldByName("Partitions"), results.Index(i).FieldByName("Partitions")
		failed.Set(reflect.MakeSlice(failed.Type(), asked.Len(), asked.Len()))
		for j := range asked.Len() {
			failed.Index(j).FieldByName("Partition").Set(asked.Index(j).FieldByName("Partition"))
			setError(failed.Index(j), code)
		}
	}
}

func refuseAll[T, R any](items []T, err *kerr.Error, refuse func(T, int16) R) []R {
	return sift(&items, func(T) *kerr.Error { return err }, refuse)
}

// add appends a struct with the protocol's defaults to a list, and returns it.
func add[T any, P interface {
	*T
	SetDefaults()
}](list *[]T) P {
	*list = append(*list, *new(T))
	item := P(&(*list)[len(*list)-1])
	item.SetDefaults()
	return item
}

func refuseMarker(m protocol.WriteTxnMarkersRequestWritableTxnMarker, code int16) (r protocol.WriteTxnMarkersResponseWritableTxnMarkerResult) {
	r.ProducerId = m.ProducerId
	for _, t := range m.Topics {
		topic := add(&r.Topics)
		topic.Name = t.Name
		for _, index := range t.PartitionIndexes {
			p := add(&topic.Partitions)
			p.PartitionIndex, p.ErrorCode = index, code
		}
	}
	return r
}

func refuseMove(t protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic, code int16) (r protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirTopicResult) {
	r.TopicName = t.Name
	for _, index := range t.Partitions {
		p := add(&r.Partitions)
		p.PartitionIndex, p.ErrorCode = index, code
	}
	return r
}

func refuseQuorumFetch(t protocol.FetchRequestFetchTopic, code int16) (r protocol.FetchResponseFetchableTopicResponse) {
	r.Topic = t.Topic
	for _, asked := range t.Partitions {
		p := add(&r.Partitions)
		p.PartitionIndex, p.ErrorCode, p.HighWatermark, p.Records = asked.Partition, code, -1, []byte{}
	}
	return r
}

func refuseReassignment(t protocol.AlterPartitionReassignmentsRequestReassignableTopic, code int16) (r protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse) {
	r.Name = t.Name
	for _, asked := range t.Partitions {
		p := add(&r.Partitions)
		p.PartitionIndex, p.ErrorCode = asked.PartitionIndex, code
	}
	return r
}
