//! Limits the connections of a voter's port that have not completed their handshake, so that silent
//! connections cannot block lease renewals or votes.

use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

use super::connection_limit::{ConnectionLimit, ConnectionSlot};

/// Spawns the task of a new connection into `tasks`, or drops `connection` if the port refuses it.
/// The task can be evicted until it drops its slot.
pub async fn serve_handshake<T: Future<Output = ()> + Send + 'static>(
    limit: &ConnectionLimit,
    tasks: &mut JoinSet<()>,
    connection: impl FnOnce(ConnectionSlot) -> T,
) {
    let Some(slot) = limit.admit(ConnectionLimit::ADMIT_WITHIN, sleep).await else { return };
    let evicted = slot.evicted();
    let serving = connection(slot);
    tasks.spawn(async move {
        tokio::select! {
            biased;
            () = serving => {}
            () = evicted => {}
        }
    });
    // Let this connection read its first bytes before the next one is accepted.
    yield_now().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn oldest_pending_connection_is_evicted_and_an_identified_one_stays() {
        let limit = ConnectionLimit::new(2);
        let mut tasks = JoinSet::new();
        let mut peers = Vec::new();

        for number in 0..5 {
            let (peer, socket) = tokio::sync::oneshot::channel::<()>();
            peers.push(peer);
            serve_handshake(&limit, &mut tasks, |slot| async move {
                // The second connection completes its handshake.
                let _slot = (number != 1).then_some(slot);
                drop(socket.await);
            })
            .await;
        }

        let closed: Vec<_> = peers.iter().map(|peer| peer.is_closed()).collect();
        assert_eq!(closed, [true, false, true, false, false]);
    }
}
