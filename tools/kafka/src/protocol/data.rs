//! The messages that write, read and locate records.

use super::{ErrorCode, Records, messages};

messages! {
    pub;
    ProduceRequest {
        transactional_id: Option<String>, in 3..;
        acks: i16;
        timeout_ms: i32;
        topic_data: Vec<TopicProduceData>;
    }
    TopicProduceData { name: String; partition_data: Vec<PartitionProduceData>; }
    PartitionProduceData { index: i32; records: Records; }
    ProduceResponse { responses: Vec<TopicProduceResponse>; throttle_time_ms: i32, in 1..; }
    TopicProduceResponse { name: String; partition_responses: Vec<PartitionProduceResponse>; }
    PartitionProduceResponse {
        index: i32;
        error_code: ErrorCode;
        base_offset: i64, or -1;
        log_append_time_ms: i64, in 2.., or -1;
        log_start_offset: i64, in 5.., or -1;
        record_errors: Vec<RecordError>, in 8..;
        error_message: Option<String>, in 8..;
    }
    RecordError { batch_index: i32; batch_index_error_message: Option<String>; }

    FetchRequest {
        replica_id: i32, or -1;
        max_wait_ms: i32;
        min_bytes: i32;
        max_bytes: i32;
        isolation_level: i8;
        session_id: i32, in 7..;
        session_epoch: i32, in 7.., or -1;
        topics: Vec<FetchTopic>;
        forgotten_topics_data: Vec<ForgottenTopic>, in 7..;
        rack_id: String, in 11..;
    }
    FetchTopic { topic: String; partitions: Vec<FetchPartition>; }
    FetchPartition {
        partition: i32;
        current_leader_epoch: i32, in 9.., or -1;
        fetch_offset: i64;
        log_start_offset: i64, in 5.., or -1;
        partition_max_bytes: i32;
    }
    ForgottenTopic { topic: String; partitions: Vec<i32>; }
    FetchResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode, in 7..;
        session_id: i32, in 7..;
        responses: Vec<FetchedTopic>;
    }
    FetchedTopic { topic: String; partitions: Vec<FetchedPartition>; }
    FetchedPartition {
        partition_index: i32;
        error_code: ErrorCode;
        high_watermark: i64, or -1;
        last_stable_offset: i64, or -1;
        log_start_offset: i64, in 5.., or -1;
        aborted_transactions: Vec<AbortedTransaction>;
        preferred_read_replica: i32, in 11.., or -1;
        records: Records;
    }
    AbortedTransaction { producer_id: i64; first_offset: i64; }

    ListOffsetsRequest {
        replica_id: i32, or -1;
        isolation_level: i8, in 2..;
        topics: Vec<ListOffsetsTopic>;
    }
    ListOffsetsTopic { name: String; partitions: Vec<ListOffsetsPartition>; }
    ListOffsetsPartition {
        partition_index: i32;
        current_leader_epoch: i32, in 4.., or -1;
        timestamp: i64;
    }
    ListOffsetsResponse { throttle_time_ms: i32, in 2..; topics: Vec<ListedTopic>; }
    ListedTopic { name: String; partitions: Vec<ListedOffset>; }
    ListedOffset {
        partition_index: i32;
        error_code: ErrorCode;
        timestamp: i64;
        offset: i64;
        leader_epoch: i32, in 4.., or -1;
    }

    OffsetForLeaderEpochRequest { replica_id: i32, in 3.., or -2; topics: Vec<EpochTopic>; }
    EpochTopic { topic: String; partitions: Vec<EpochPartition>; }
    EpochPartition { partition: i32; current_leader_epoch: i32, or -1; leader_epoch: i32; }
    OffsetForLeaderEpochResponse { throttle_time_ms: i32; topics: Vec<EpochTopicResult>; }
    EpochTopicResult { topic: String; partitions: Vec<EpochEndOffset>; }
    EpochEndOffset { error_code: ErrorCode; partition: i32; leader_epoch: i32; end_offset: i64; }

    DeleteRecordsRequest { topics: Vec<DeleteRecordsTopic>; timeout_ms: i32; }
    DeleteRecordsTopic { name: String; partitions: Vec<DeleteRecordsPartition>; }
    DeleteRecordsPartition { partition_index: i32; offset: i64; }
    DeleteRecordsResponse { throttle_time_ms: i32; topics: Vec<TrimmedTopic>; }
    TrimmedTopic { name: String; partitions: Vec<TrimmedPartition>; }
    TrimmedPartition { partition_index: i32; low_watermark: i64; error_code: ErrorCode; }

    InitProducerIdRequest { transactional_id: Option<String>; transaction_timeout_ms: i32; }
    InitProducerIdResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        producer_id: i64, or -1;
        producer_epoch: i16, or -1;
    }

    MetadataRequest {
        topics: Option<Vec<MetadataRequestTopic>>;
        allow_auto_topic_creation: bool, in 4.., or true;
        include_cluster_authorized_operations: bool, in 8..;
        include_topic_authorized_operations: bool, in 8..;
    }
    MetadataRequestTopic { name: String; }
    MetadataResponse {
        throttle_time_ms: i32, in 3..;
        brokers: Vec<MetadataBroker>;
        cluster_id: Option<String>, in 2..;
        controller_id: i32, in 1..;
        topics: Vec<MetadataTopic>;
        cluster_authorized_operations: i32, in 8.., or i32::MIN;
    }
    MetadataBroker { node_id: i32; host: String; port: i32; rack: Option<String>, in 1..; }
    MetadataTopic {
        error_code: ErrorCode;
        name: String;
        is_internal: bool, in 1..;
        partitions: Vec<MetadataPartition>;
        topic_authorized_operations: i32, in 8.., or i32::MIN;
    }
    MetadataPartition {
        error_code: ErrorCode;
        partition_index: i32;
        leader_id: i32;
        leader_epoch: i32, in 7.., or -1;
        replica_nodes: Vec<i32>;
        isr_nodes: Vec<i32>;
        offline_replicas: Vec<i32>, in 5..;
    }
}
