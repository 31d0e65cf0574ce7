//! Answers the probes and the pre-votes of other nodes. Each has a connection of its own.

use palisade_engine::id::NodeId;
use palisade_engine::io::transport::Connection;
use palisade_sidecar_metadata::wire::frame::MESSAGE_BYTES_MAX;
use palisade_sidecar_metadata::wire::pre_vote::{Consents, PreVote, PreVoteAccepted, Questions};
use palisade_sidecar_metadata::wire::probe::{PADDING_BYTES, Probe, ProbeAnswer};
use palisade_sidecar_metadata::wire::{WireError, decode, encode};

use super::server::ConnectionError;
use super::shard_port::ShardPort;

pub(super) enum MemberRequest {
    Probe(Probe),
    PreVote(PreVote),
}

impl MemberRequest {
    /// Decodes the first frame of a connection.
    pub(super) fn decode(frame: &[u8]) -> Option<MemberRequest> {
        let probe = decode(frame).map(MemberRequest::Probe);
        probe.or_else(|_| decode(frame).map(MemberRequest::PreVote)).ok()
    }

    pub(super) async fn answer(
        self,
        connection: &impl Connection,
        port: &ShardPort,
    ) -> Result<(), ConnectionError> {
        let (MemberRequest::Probe(Probe { cluster, to, .. })
        | MemberRequest::PreVote(PreVote { cluster, to })) = self;
        let own = port.service.context.directory().identity().membership;
        if own.is_none_or(|own| (own.cluster, own.node) != (cluster, to)) {
            return Err(WireError::Unexpected { expected: "a request to this node" }.into());
        }
        match self {
            MemberRequest::Probe(probe) => answer_probe(connection, port, probe.from).await,
            MemberRequest::PreVote(_) => answer_pre_vote(connection, port).await,
        }
    }
}

async fn answer_probe(
    connection: &impl Connection,
    port: &ShardPort,
    from: NodeId,
) -> Result<(), ConnectionError> {
    let health = &port.service.health;
    let answer = ProbeAnswer {
        reaches_you: health.reachability().note_probed_by(from),
        can_write: health.report().can_write(port.service.context.timings().unresponsive()),
    };
    connection.send(vec![encode(&answer).into()]).await?;
    let padding = connection.receive_up_to(PADDING_BYTES).await?.ok_or(WireError::Closed)?;
    connection.send(vec![padding]).await?;
    let ports = health.client_ports().announce_to(from);
    connection.send(vec![encode(&ports).into()]).await?;
    let reached = health.reachability().reached();
    Ok(connection.send(vec![encode(&reached).into()]).await?)
}

async fn answer_pre_vote(
    connection: &impl Connection,
    port: &ShardPort,
) -> Result<(), ConnectionError> {
    connection.send(vec![encode(&PreVoteAccepted).into()]).await?;
    let frame = connection.receive_up_to(MESSAGE_BYTES_MAX).await?.ok_or(WireError::Closed)?;
    let Questions(partitions) = decode(&frame)?;
    let context = &port.service.context;
    let next_round = port.runtime.sleep(context.timings().renew / 2);
    let consents = context.owners().consents(&partitions, next_round).await;
    Ok(connection.send(vec![encode(&Consents(consents)).into()]).await?)
}
