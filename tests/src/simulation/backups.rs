//! Operator actions on a node's directory: back it up, restore it, start a clone, and bring the
//! original back.
//!
//! A copy is started only after the metadata has a later stamp. A more recent copy cannot be
//! detected.

use palisade_engine_simulation::SimulatedRuntime;
use palisade_sidecar::types::Refusal;
use palisade_sidecar_metadata::state::Command;

use super::directory::Directory;
use super::faults::{is_spare, kill};
use super::node::Node;
use super::world::Cluster;

/// The copies of a node's directory that are not in use.
#[derive(Debug, Default)]
pub(super) struct Backups {
    backup: Option<Directory>,
    /// The directory that a backup or a clone has replaced.
    original: Option<Directory>,
}

impl Backups {
    /// Performs one random action on the directory of `node`. Returns the action's name, or `None`
    /// if it was not possible.
    pub(super) fn inject(
        &mut self,
        runtime: &SimulatedRuntime,
        cluster: &Cluster,
        node: &Node,
    ) -> Option<&'static str> {
        let id = node.id().filter(|_| node.is_up.get())?;
        let choice = cluster.random().u8(..6);
        let is_old = self.backup.as_ref().is_some_and(|backup| node.has_outlived(backup));
        if self.backup.is_none() || (is_old && choice == 0) {
            node.running()?;
            self.backup = Some(node.directory().snapshot(runtime));
            return Some("backups");
        }
        if !is_old || !is_spare(cluster, id) {
            return None;
        }
        if let Some(original) = self.original.take_if(|_| choice < 3) {
            kill(cluster, node);
            node.replace_directory(original);
            return Some("originals_back");
        }
        let copy = Directory { is_old_copy: true, ..self.backup.as_ref()?.snapshot(runtime) };
        let is_clone = choice.is_multiple_of(2);
        if is_clone && !admits_clone(cluster, node, &copy) {
            return Some("clones_refused");
        }
        kill(cluster, node);
        self.original = Some(node.replace_directory(copy));
        Some(if is_clone { "clones_admitted" } else { "restores" })
    }
}

/// Tries to register a clone alongside the running node: first unchanged, then with a new storage
/// id. Returns whether the second attempt would succeed.
fn admits_clone(cluster: &Cluster, node: &Node, clone: &Directory) -> bool {
    let metadata = cluster.metadata();
    let apply = |directory: &Directory| {
        metadata.dry_run(&Command::StartNode {
            node: node.registration(),
            history: directory.history.clone(),
            host: None,
        })
    };
    let as_it_is = apply(clone);
    assert!(matches!(as_it_is, Err(Refusal::DirectoryBehind { .. })), "a clone: {as_it_is:?}");
    let is_admitted = apply(&Directory::empty(clone.machine.clone(), u32::MAX - 1)).is_ok();
    let is_gone = node.id().and_then(|id| metadata.view().node(id)).is_some_and(|it| it.gone);
    assert_eq!(is_admitted, is_gone, "a clone may replace a node only if that node is gone");
    is_admitted
}
