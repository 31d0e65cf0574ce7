//! Chooses the replicas of a new stream in place of a voter of release 0.4.0, which would give it
//! one replica permanently.

use palisade_cli::AdminArgs;
use palisade_sidecar::admin::{CreateStreamRequest, NodeEntry};
use palisade_sidecar::types::{
    AUTOMATIC_POLICY_LABEL, Policy, REPLICAS_TARGET_LABEL, StreamDefaults,
};

use super::classify;

/// Each label with its value.
pub(crate) type Labels = Vec<(String, Option<String>)>;

/// Fills in the count of a request that names none, if the voter would not. Returns the labels that
/// make the stream follow the hosts after the upgrade.
pub(crate) async fn fill_in(
    request: &mut CreateStreamRequest,
    args: &AdminArgs,
) -> anyhow::Result<Labels> {
    if request.replicas > 0 {
        return Ok(Vec::new());
    }
    let admin = args.client()?;
    // The creation reports the error if it persists.
    let Ok(settings) = admin.config(args.deadline / 4).await else { return Ok(Vec::new()) };
    if settings.iter().any(|setting| setting.key == StreamDefaults::REPLICAS) {
        return Ok(Vec::new());
    }
    let (nodes, hosts) = tokio::try_join!(admin.nodes(args.deadline), admin.hosts(args.deadline))
        .map_err(classify)?;
    let lasting = nodes.iter().filter(|node| node.is_lasting());
    Ok(fit(request, NodeEntry::count_hosts(lasting, &hosts)))
}

fn fit(request: &mut CreateStreamRequest, hosts: usize) -> Labels {
    let target = StreamDefaults::default().replicas_target;
    let replicas = u8::try_from(hosts).unwrap_or(u8::MAX).clamp(1, target);
    request.replicas = replicas;
    let mut labels = vec![(REPLICAS_TARGET_LABEL.to_owned(), Some(target.to_string()))];
    if request.policy.is_none() {
        let ack_quorum = request.ack_quorum.unwrap_or(replicas / 2 + 1);
        request.policy = Some(Policy::default_for(replicas, ack_quorum));
        labels.push((AUTOMATIC_POLICY_LABEL.to_owned(), Some(String::new())));
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_gets_a_replica_on_each_host_up_to_three() {
        for (hosts, replicas, policy) in
            [(0, 1, Policy::ServeSettled), (2, 2, Policy::ServeSettled), (9, 3, Policy::SelfElect)]
        {
            let mut request = CreateStreamRequest::default();

            let labels = fit(&mut request, hosts);

            assert_eq!((request.replicas, request.policy), (replicas, Some(policy)));
            assert_eq!(labels.len(), 2);
        }
    }
}
