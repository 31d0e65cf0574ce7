//! Matches topics against a consumer's regular expression, in bounded time and memory.

use std::collections::HashMap;
use std::time::Duration;

use palisade_sidecar::{RoutingTable, StreamRoute};
use regex_lite::{Regex, RegexBuilder};

use crate::cluster::{Cluster, is_topic};
use crate::wire::{ErrorCode, Failure};

const TEXT_BYTES_MAX: usize = 4 << 10;
/// The time for one name grows with the size of the compiled expression.
const COMPILED_BYTES_MAX: usize = 128 << 10;
/// After this time a request fails, and the client's retry continues the search.
const SEARCH_TIME_MAX: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(crate) struct TopicPattern {
    text: String,
    regex: Regex,
    /// Whether each topic that was tried matches, by id.
    tried: HashMap<u128, bool>,
}

impl TopicPattern {
    pub(crate) fn new(text: &str) -> Result<TopicPattern, Failure> {
        let invalid = ErrorCode::INVALID_REGULAR_EXPRESSION;
        if text.len() > TEXT_BYTES_MAX {
            return Err(invalid.because(format!("it has more than {TEXT_BYTES_MAX} bytes")));
        }
        let compile = |text: &str| RegexBuilder::new(text).size_limit(COMPILED_BYTES_MAX).build();
        // The anchors could balance the parentheses of an invalid expression.
        let regex = compile(text).and_then(|_| compile(&format!("^(?:{text})$")));
        let regex = regex.map_err(|error| invalid.because(error))?;
        Ok(TopicPattern { text: text.to_owned(), regex, tried: HashMap::new() })
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        self.regex.is_match(name)
    }

    pub(crate) async fn search<'a>(
        &mut self,
        cluster: &Cluster,
        table: &'a RoutingTable,
    ) -> Result<Vec<&'a StreamRoute>, ErrorCode> {
        self.tried.retain(|id, _| table.stream_by_id(*id).is_some());
        let mut topics: Vec<_> = table.streams().filter(|stream| is_topic(stream)).collect();
        let deadline = cluster.now() + SEARCH_TIME_MAX;
        for topic in &topics {
            if self.tried.contains_key(&topic.id) {
                continue;
            }
            self.tried.insert(topic.id, self.matches(&topic.name));
            tokio::task::yield_now().await;
            if cluster.now() > deadline {
                return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
            }
        }
        topics.retain(|topic| self.tried[&topic.id]);
        Ok(topics)
    }
}
