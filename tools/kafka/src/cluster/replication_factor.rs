//! Chooses the replication factor of a topic that names none.

/// The factor in a cluster with enough hosts.
const REPLICAS_MAX: u8 = 3;

/// Returns the most replicas that the voters can place.
///
/// `can_place` asks them, and returns `None` if they give no answer. Only then do the
/// `known_nodes` of the routing table count, because it may lack a broker that has just joined.
pub(super) async fn choose<F: Future<Output = Option<bool>>>(
    known_nodes: usize,
    can_place: impl Fn(u8) -> F,
) -> u8 {
    for replicas in (2..=REPLICAS_MAX).rev() {
        if can_place(replicas).await.unwrap_or(known_nodes >= replicas.into()) {
            return replicas;
        }
    }
    1
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn hosts_known_to_the_voters_decide_whatever_the_table_has() {
        for (known_nodes, hosts, expected) in [(2, 3, 3), (1, 2, 2), (3, 1, 1), (5, 5, 3)] {
            let chosen = choose(known_nodes, |replicas| ready(Some(replicas <= hosts))).await;

            assert_eq!(chosen, expected, "{known_nodes} known nodes, {hosts} hosts");
        }
    }

    #[tokio::test]
    async fn table_decides_if_no_voter_answers() {
        for (known_nodes, expected) in [(0, 1), (1, 1), (2, 2), (4, 3)] {
            assert_eq!(choose(known_nodes, |_| ready(None)).await, expected);
        }
    }
}
