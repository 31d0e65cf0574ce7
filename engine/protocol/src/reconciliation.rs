//! The state of an elected replica while it fetches the entries that its log lacks. It does no I/O.

use palisade_engine_format::Descriptor;
use palisade_engine_format::id::{Epoch, NodeId};

use crate::message::Body;

/// An epoch that this replica has promised and will own once its log ends at the elected point.
#[derive(Debug)]
pub struct Reconciliation {
    epoch: Epoch,
    /// The nodes that may have the missing entries.
    sources: Vec<NodeId>,
    /// The node whose answer is outstanding.
    asked: Option<NodeId>,
    answer: Option<Body>,
}

impl Reconciliation {
    pub fn new(epoch: Epoch, descriptor: &Descriptor) -> Reconciliation {
        let sources = descriptor.nodes_beside(epoch.node());
        Reconciliation { epoch, sources, asked: None, answer: None }
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn sources(&self) -> &[NodeId] {
        &self.sources
    }

    /// Records a fetch request to `node`. Answers to earlier requests no longer count.
    pub fn ask(&mut self, node: NodeId) {
        (self.asked, self.answer) = (Some(node), None);
    }

    /// Keeps the answer to the outstanding request. Returns any other message.
    pub fn receive(&mut self, node: NodeId, epoch: Epoch, body: Body) -> Option<Body> {
        let is_answer = matches!(body, Body::Fetched(_) | Body::Unable(_) | Body::Reset { .. });
        if !is_answer || epoch != self.epoch || self.asked != Some(node) {
            return Some(body);
        }
        (self.asked, self.answer) = (None, Some(body));
        None
    }

    pub fn take_answer(&mut self) -> Option<Body> {
        self.answer.take()
    }
}
