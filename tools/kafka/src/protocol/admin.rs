//! The messages that manage topics and their configs.

use super::{ErrorCode, messages};

messages! {
    pub;
    CreateTopicsRequest {
        topics: Vec<CreatableTopic>;
        timeout_ms: i32;
        validate_only: bool, in 1..;
    }
    CreatableTopic {
        name: String;
        num_partitions: i32, or -1;
        replication_factor: i16, or -1;
        assignments: Vec<ReplicaAssignment>;
        configs: Vec<ConfigValue>;
    }
    ReplicaAssignment { partition_index: i32; broker_ids: Vec<i32>; }
    ConfigValue { name: String; value: Option<String>; }
    CreateTopicsResponse { throttle_time_ms: i32, in 2..; topics: Vec<CreatedTopic>; }
    CreatedTopic { name: String; error_code: ErrorCode; error_message: Option<String>, in 1..; }

    DeleteTopicsRequest { topic_names: Vec<String>; timeout_ms: i32; }
    DeleteTopicsResponse { throttle_time_ms: i32, in 1..; responses: Vec<DeletedTopic>; }
    DeletedTopic { name: String; error_code: ErrorCode; }

    CreatePartitionsRequest { topics: Vec<GrowableTopic>; timeout_ms: i32; validate_only: bool; }
    GrowableTopic { name: String; count: i32; assignments: Option<Vec<NewReplicas>>; }
    NewReplicas { broker_ids: Vec<i32>; }
    CreatePartitionsResponse { throttle_time_ms: i32; results: Vec<GrownTopic>; }
    GrownTopic { name: String; error_code: ErrorCode; error_message: Option<String>; }

    DescribeConfigsRequest {
        resources: Vec<ConfigResource>;
        include_synonyms: bool, in 1..;
        include_documentation: bool, in 3..;
    }
    ConfigResource {
        resource_type: i8;
        resource_name: String;
        configuration_keys: Option<Vec<String>>;
    }
    DescribeConfigsResponse { throttle_time_ms: i32; results: Vec<DescribedResource>; }
    DescribedResource {
        error_code: ErrorCode;
        error_message: Option<String>;
        resource_type: i8;
        resource_name: String;
        configs: Vec<DescribedConfig>;
    }
    DescribedConfig {
        name: String;
        value: Option<String>;
        read_only: bool;
        is_default: bool, in ..=0;
        config_source: i8, in 1..;
        is_sensitive: bool;
        synonyms: Vec<ConfigSynonym>, in 1..;
        config_type: i8, in 3..;
        documentation: Option<String>, in 3..;
    }
    ConfigSynonym { name: String; value: Option<String>; source: i8; }

    AlterConfigsRequest { resources: Vec<ReplacedConfigs>; validate_only: bool; }
    ReplacedConfigs { resource_type: i8; resource_name: String; configs: Vec<ConfigValue>; }
    IncrementalAlterConfigsRequest { resources: Vec<ChangedConfigs>; validate_only: bool; }
    ChangedConfigs { resource_type: i8; resource_name: String; configs: Vec<ConfigChange>; }
    ConfigChange { name: String; config_operation: i8; value: Option<String>; }
    AlterConfigsResponse { throttle_time_ms: i32; responses: Vec<AlteredResource>; }
    AlteredResource {
        error_code: ErrorCode;
        error_message: Option<String>;
        resource_type: i8;
        resource_name: String;
    }
}
