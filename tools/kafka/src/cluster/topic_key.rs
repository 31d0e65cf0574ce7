//! A topic as a request names it. No I/O.

use std::sync::Arc;

use palisade_sidecar::{RoutingTable, StreamRoute};

use super::{topic, topic_by_id};
use crate::wire::ErrorCode;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum TopicKey {
    Name(Arc<str>),
    Id(u128),
}

impl TopicKey {
    pub(crate) fn find<'a>(&self, table: &'a RoutingTable) -> Result<&'a StreamRoute, ErrorCode> {
        match self {
            TopicKey::Name(name) => topic(table, name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            TopicKey::Id(id) => topic_by_id(table, *id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID),
        }
    }

    /// Like [`find`](Self::find). A forbidden name is refused even if no such topic exists.
    pub(crate) fn find_allowed<'a>(
        &self,
        table: &'a RoutingTable,
        is_allowed: impl FnOnce(&str) -> bool,
    ) -> Result<&'a StreamRoute, ErrorCode> {
        let found = self.find(table);
        let name = match self {
            TopicKey::Name(name) => &**name,
            TopicKey::Id(_) => &found?.name,
        };
        if is_allowed(name) { found } else { Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED) }
    }

    /// Returns the name and the id, as a response repeats them.
    pub(crate) fn fields(&self) -> (Option<String>, u128) {
        match self {
            TopicKey::Name(name) => (Some(name.to_string()), 0),
            TopicKey::Id(id) => (None, *id),
        }
    }
}
