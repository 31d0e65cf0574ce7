//! The messages of classic consumer groups and their offsets.

use bytes::Bytes;

use super::{ErrorCode, messages};

messages! {
    pub;
    FindCoordinatorRequest { key: String; key_type: i8, in 1..; }
    FindCoordinatorResponse {
        throttle_time_ms: i32, in 1..;
        error_code: ErrorCode;
        error_message: Option<String>, in 1..;
        node_id: i32, or -1;
        host: String;
        port: i32, or -1;
    }

    JoinGroupRequest {
        group_id: String;
        session_timeout_ms: i32;
        rebalance_timeout_ms: i32, in 1.., or -1;
        member_id: String;
        group_instance_id: Option<String>, in 5..;
        protocol_type: String;
        protocols: Vec<GroupProtocol>;
    }
    GroupProtocol { name: String; metadata: Bytes; }
    JoinGroupResponse {
        throttle_time_ms: i32, in 2..;
        error_code: ErrorCode;
        generation_id: i32, or -1;
        protocol_name: String;
        leader: String;
        member_id: String;
        members: Vec<JoinedMember>;
    }
    JoinedMember { member_id: String; group_instance_id: Option<String>, in 5..; metadata: Bytes; }

    SyncGroupRequest {
        group_id: String;
        generation_id: i32;
        member_id: String;
        group_instance_id: Option<String>, in 3..;
        assignments: Vec<MemberAssignment>;
    }
    MemberAssignment { member_id: String; assignment: Bytes; }
    SyncGroupResponse { throttle_time_ms: i32, in 1..; error_code: ErrorCode; assignment: Bytes; }

    HeartbeatRequest {
        group_id: String;
        generation_id: i32;
        member_id: String;
        group_instance_id: Option<String>, in 3..;
    }
    HeartbeatResponse { throttle_time_ms: i32, in 1..; error_code: ErrorCode; }

    LeaveGroupRequest {
        group_id: String;
        member_id: String, in ..=2;
        members: Vec<MemberIdentity>, in 3..;
    }
    MemberIdentity { member_id: String; group_instance_id: Option<String>; }
    LeaveGroupResponse {
        throttle_time_ms: i32, in 1..;
        error_code: ErrorCode;
        members: Vec<LeftMember>, in 3..;
    }
    LeftMember { member_id: String; group_instance_id: Option<String>; error_code: ErrorCode; }

    DescribeGroupsRequest { groups: Vec<String>; include_authorized_operations: bool, in 3..; }
    DescribeGroupsResponse { throttle_time_ms: i32, in 1..; groups: Vec<DescribedGroup>; }
    DescribedGroup {
        error_code: ErrorCode;
        group_id: String;
        group_state: String;
        protocol_type: String;
        protocol_data: String;
        members: Vec<DescribedMember>;
        authorized_operations: i32, in 3.., or i32::MIN;
    }
    DescribedMember {
        member_id: String;
        group_instance_id: Option<String>, in 4..;
        client_id: String;
        client_host: String;
        member_metadata: Bytes;
        member_assignment: Bytes;
    }

    ListGroupsRequest { states_filter: Vec<String>, in 4..; }
    ListGroupsResponse {
        throttle_time_ms: i32, in 1..;
        error_code: ErrorCode;
        groups: Vec<ListedGroup>;
    }
    ListedGroup { group_id: String; protocol_type: String; group_state: String, in 4..; }

    DeleteGroupsRequest { groups_names: Vec<String>; }
    DeleteGroupsResponse { throttle_time_ms: i32; results: Vec<DeletedGroup>; }
    DeletedGroup { group_id: String; error_code: ErrorCode; }

    OffsetCommitRequest {
        group_id: String;
        generation_id_or_member_epoch: i32, or -1;
        member_id: String;
        group_instance_id: Option<String>, in 7..;
        retention_time_ms: i64, in ..=4, or -1;
        topics: Vec<CommitTopic>;
    }
    CommitTopic { name: String; partitions: Vec<CommitPartition>; }
    CommitPartition {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32, in 6.., or -1;
        committed_metadata: Option<String>;
    }
    OffsetCommitResponse { throttle_time_ms: i32, in 3..; topics: Vec<TopicResult>; }
    TopicResult { name: String; partitions: Vec<PartitionResult>; }
    PartitionResult { partition_index: i32; error_code: ErrorCode; }

    OffsetFetchRequest {
        group_id: String;
        topics: Option<Vec<OffsetFetchTopic>>;
        require_stable: bool, in 7..;
    }
    OffsetFetchTopic { name: String; partition_indexes: Vec<i32>; }
    OffsetFetchResponse {
        throttle_time_ms: i32, in 3..;
        topics: Vec<CommittedTopic>;
        error_code: ErrorCode, in 2..;
    }
    CommittedTopic { name: String; partitions: Vec<CommittedOffset>; }
    CommittedOffset {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32, in 5.., or -1;
        metadata: String;
        error_code: ErrorCode;
    }

    OffsetDeleteRequest { group_id: String; topics: Vec<OffsetDeleteTopic>; }
    OffsetDeleteTopic { name: String; partitions: Vec<OffsetDeletePartition>; }
    OffsetDeletePartition { partition_index: i32; }
    OffsetDeleteResponse { error_code: ErrorCode; throttle_time_ms: i32; topics: Vec<TopicResult>; }
}
