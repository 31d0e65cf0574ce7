//! Sends changes of labels to the metadata leader.

use std::time::Duration;

use palisade_sidecar_metadata::state::{LabelChange, Refusal};
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};
use palisade_sidecar_metadata::wire::routes::LabelAnswer;
use tokio::time::{sleep, timeout};

use crate::agent::context::NodeContext;
use crate::agent::lifecycle::Phase;
use crate::agent::session::connect::ConnectError;
use crate::agent::session::voter_lookup::{RETRY_PAUSE, ask};

/// How long a node tries to store its configured labels before it logs a warning and tries again.
const WARN_AFTER: Duration = Duration::from_secs(30);

/// Why labels were not changed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LabelError {
    /// The stream or node does not exist, or the labels are too large. Nothing was changed.
    #[error("{0}")]
    Refused(Refusal),
    /// No leader confirmed the change in time. It may still take effect, and is safe to repeat.
    #[error("the labels were not confirmed in time: {last}")]
    Unconfirmed {
        /// Why the last attempt failed.
        last: String,
    },
}

/// Asks the voters in turn until the leader has answered or `deadline` has passed.
pub(crate) async fn change(
    context: &NodeContext,
    change: LabelChange,
    deadline: Duration,
) -> Result<(), LabelError> {
    change.applied_to(None).map_err(LabelError::Refused)?;
    let request = Lookup::SetLabels(change);
    let mut last = "no voter has answered".to_owned();
    let asking = async {
        let mut configured = context.config().sidecars.iter().cycle();
        let mut leader = None;
        while let Some(voter) = leader.take().or_else(|| configured.next().cloned()) {
            match ask_one(context, &voter, &request).await {
                Ok(LabelAnswer::Admitted) => return Some(Ok(())),
                Ok(LabelAnswer::Refused(refusal)) => {
                    return Some(Err(LabelError::Refused(refusal)));
                }
                Ok(LabelAnswer::Retry { reason, leader: hint }) => {
                    (last, leader) = (reason, hint.filter(|hint| *hint != voter));
                }
                Err(error) => last = error.to_string(),
            }
            sleep(RETRY_PAUSE).await;
        }
        None
    };
    let answer = timeout(deadline, asking).await.ok().flatten();
    answer.unwrap_or(Err(LabelError::Unconfirmed { last }))
}

async fn ask_one(
    context: &NodeContext,
    voter: &str,
    request: &Lookup,
) -> Result<LabelAnswer, ConnectError> {
    match ask(context, voter, request).await? {
        LookupAnswer::Labels(answer) => Ok(answer),
        _ => Err(WireError::Unexpected { expected: "the result of a change of labels" }.into()),
    }
}

/// Stores the node's configured labels once it has registered.
pub(crate) async fn publish(context: &NodeContext, labels: Option<LabelChange>) {
    let Some(labels) = labels else { return };
    let mut phase = context.lifecycle().watch_phase();
    let mut stopping = context.lifecycle().watch_stop();
    let publishing = async {
        drop(phase.wait_for(|phase| matches!(phase, Phase::Serving)).await);
        while let Err(error) = change(context, labels.clone(), WARN_AFTER).await {
            tracing::warn!(%error, "cannot store the labels of this node; trying again");
            sleep(context.timings().lease).await;
        }
    };
    tokio::select! {
        () = publishing => {}
        () = raised(&mut stopping) => {}
    }
}
