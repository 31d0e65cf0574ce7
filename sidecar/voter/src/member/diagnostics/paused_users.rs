//! The finding that the users are paused after a metadata recovery.

use palisade_sidecar_metadata::state::View;
use palisade_sidecar_metadata::status::Finding;

/// The most nodes that the finding names.
const NAMED_MAX: usize = 10;

pub(super) fn check(view: &View) -> Option<Finding> {
    let awaited: Vec<_> = view.paused_users()?.awaited().take(NAMED_MAX).collect();
    let cause = if awaited.is_empty() {
        "no node has shown that they are the newest".to_owned()
    } else {
        format!("nodes that may know newer ones have not been heard: {}", awaited.join(", "))
    };
    let what = format!(
        "the users are paused after a metadata recovery, so they cannot change, and the voters and \
         new nodes admit only members; {cause}"
    );
    let advice = "start the missing nodes; if they are lost, review `palisade user list` and run \
                  `palisade user confirm`";
    Some(Finding::new("users_paused", what, advice))
}
