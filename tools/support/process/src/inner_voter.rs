//! The voter inside a node. Its process lives on when it fails, so no supervisor would restart it.

use std::convert::Infallible;
use std::time::Duration;

use palisade_sidecar::types::Finding;
use palisade_sidecar::{NodeAgent, Voter, VoterConfig};

use crate::sidecar;

const REOPEN_PAUSE: Duration = Duration::from_secs(2);
const FINDING: &str = "inner_voter_stopped";

pub(crate) struct InnerVoter {
    config: VoterConfig,
    /// The running voter, or the reason why there is none.
    voter: Result<Voter, String>,
}

impl InnerVoter {
    pub(crate) async fn start(config: VoterConfig, json: bool) -> anyhow::Result<InnerVoter> {
        let voter = Ok(sidecar::start(config.clone(), json).await?);
        Ok(InnerVoter { config, voter })
    }

    /// Reopens the voter whenever it has failed. Until then, the node reports the reason.
    pub(crate) async fn keep_open(&mut self, node: &NodeAgent) -> Infallible {
        let name = self.config.name.clone();
        loop {
            let reason = match &self.voter {
                Ok(voter) => voter.failed().await,
                Err(reason) => reason.clone(),
            };
            let what = format!("voter {name} has stopped: {reason}");
            if let Ok(failed) = std::mem::replace(&mut self.voter, Err(reason)) {
                print_to_stderr!(
                    "palisade: {what}; the node keeps running, and tries to reopen it"
                );
                failed.stop().await;
            }
            let advice = "remove the cause; the voter then reopens by itself".to_owned();
            node.set_finding(FINDING, Some(Finding { code: FINDING.to_owned(), what, advice }));
            tokio::time::sleep(REOPEN_PAUSE).await;
            let reopened = Voter::start(self.config.clone()).await;
            self.voter = reopened.map_err(|error| error.to_string());
            if self.voter.is_ok() {
                print_to_stderr!("palisade: voter {name} has reopened");
                node.set_finding(FINDING, None);
            }
        }
    }

    /// Fails if the voter had stopped already.
    pub(crate) async fn stop(self) -> anyhow::Result<()> {
        match self.voter {
            Ok(voter) => sidecar::stop(voter).await,
            Err(reason) => anyhow::bail!("voter {} has stopped: {reason}", self.config.name),
        }
    }
}
