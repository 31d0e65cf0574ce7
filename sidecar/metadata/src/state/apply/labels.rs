//! Changes the labels of a node or a stream.

use crate::state::labels::{LabelChange, LabelTarget, Labelled};
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::view::View;

impl View {
    pub(super) fn set_labels(&mut self, change: &LabelChange) -> Result<Done, Refusal> {
        // Even a refused change is in the log, which only a voter with layout 4 can read.
        self.labels.get_or_insert_default();
        let labelled = match &change.target {
            LabelTarget::Node(name) => {
                let node = self.node_by_name(name);
                Labelled::Node(node.ok_or_else(|| Refusal::NodeNotFound { name: name.clone() })?.id)
            }
            LabelTarget::Stream(name) => {
                let missing = || Refusal::StreamNotFound { name: name.clone() };
                Labelled::Stream(self.stream_by_name(name).ok_or_else(missing)?.uuid)
            }
        };
        let labels = change.applied_to(self.labels(labelled))?;
        self.labels.get_or_insert_default().set(labelled, labels);
        Ok(Done::Nothing)
    }
}
