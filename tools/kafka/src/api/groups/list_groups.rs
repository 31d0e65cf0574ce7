//! ListGroups: the groups that this broker coordinates. A client asks every broker.

use std::collections::HashSet;

use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::lists::each;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    ListGroups = 16, versions 0..=5, flexible since 3;
    ListGroupsRequest => ListGroupsResponse
}

messages! {
    ListGroupsRequest {
        states_filter: Vec<String>, in 4..;
        types_filter: Vec<String>, in 5..;
    }
    ListGroupsResponse {
        throttle_time_ms: i32, in 1..;
        error_code: ErrorCode;
        groups: Vec<ListedGroup>;
    }
    ListedGroup {
        group_id: String;
        protocol_type: String;
        group_state: String, in 4..;
        group_type: String, in 5..;
    }
}

impl Handler for ListGroupsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_or_view(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> ListGroupsResponse {
        ListGroupsResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<ListGroupsResponse, Failure> {
        let mut groups = call.groups.list().await?;
        if !call.may(Action::ViewStatus) {
            groups.retain(|id, group| call.require_group(id, &group.topics).is_ok());
        }
        let has_state = filter(&self.states_filter);
        let has_type = filter(&self.types_filter);
        groups.retain(|_, group| has_state(group.state) && has_type(group.protocol));
        let groups = each(groups, |(group_id, group)| ListedGroup {
            group_id,
            protocol_type: group.protocol_type,
            group_state: group.state.to_owned(),
            group_type: group.protocol.to_owned(),
        });
        Ok(ListGroupsResponse { groups, ..Default::default() })
    }
}

/// An empty filter admits everything.
fn filter(wanted: &[String]) -> impl Fn(&str) -> bool {
    let wanted: HashSet<_> = wanted.iter().map(|it| it.to_ascii_lowercase()).collect();
    move |value| wanted.is_empty() || wanted.contains(&value.to_ascii_lowercase())
}
