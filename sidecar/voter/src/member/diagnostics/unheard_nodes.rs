//! The finding that nodes have not reported their streams since a metadata recovery.

use palisade_sidecar_metadata::state::View;
use palisade_sidecar_metadata::status::Finding;

/// The most nodes that the finding names.
const NAMED_MAX: usize = 10;

pub(super) fn check(view: &View) -> Option<Finding> {
    let awaited = view.unclaimed().awaited(view).take(NAMED_MAX);
    let names = Vec::from_iter(awaited.map(|node| node.name.as_str()));
    names.first()?;
    let what = format!(
        "no partition can be created, because these nodes have not reported their streams since a \
         metadata recovery: {}",
        names.join(", ")
    );
    let advice = "start them with this release; give a lost one up with `palisade node drain NAME \
                  --replicas`";
    Some(Finding::new("nodes_unheard", what, advice))
}
