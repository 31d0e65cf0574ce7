//! A consumer that keeps joining a group and committing, and the checker of the group's position.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use palisade_sidecar::client::{
    ClientError, DataClient, GroupClient, GroupMember, PartitionReader, ReadGroup,
};

use crate::pace::Pace;

const GROUP: &str = "readers";
const COMMITS_PER_JOIN: usize = 4;
const READ_BYTES: usize = 1 << 20;

/// The commits of a group's only consumer in one partition.
#[derive(Debug, Default)]
pub struct PositionHistory {
    confirmed: u64,
    attempted: u64,
}

impl PositionHistory {
    /// Notes a commit while it is made.
    ///
    /// # Errors
    ///
    /// That of `commit`. It may still have taken effect.
    pub async fn commit<E>(
        &mut self,
        offset: u64,
        commit: impl Future<Output = Result<(), E>>,
    ) -> Result<(), E> {
        self.attempted = self.attempted.max(offset);
        commit.await.map(|()| self.confirmed = offset)
    }

    /// Returns the violation, if a consumer that joins must not be given `position`.
    pub fn check(&self, position: u64) -> Option<String> {
        let PositionHistory { confirmed, attempted } = *self;
        if position > attempted {
            return Some(format!("a group skips from offset {attempted} to {position}"));
        }
        (position < confirmed)
            .then(|| format!("a group is at {position} after committing {confirmed}"))
    }
}

/// The consumer of a stream's first partition.
#[derive(Debug)]
pub(crate) struct GroupWorkload {
    pub(crate) stream: String,
    client: DataClient,
    pace: Pace,
    commits: AtomicU64,
}

impl GroupWorkload {
    pub(crate) fn new(client: DataClient, stream: &str, pace: Pace) -> Arc<GroupWorkload> {
        Arc::new(GroupWorkload { stream: stream.to_owned(), client, pace, commits: 0.into() })
    }

    pub(crate) fn commits(&self) -> u64 {
        self.commits.load(Ordering::Relaxed)
    }

    /// Consumes until the task is dropped. Returns only with a violation.
    pub(crate) async fn consume(self: Arc<Self>) -> String {
        let groups = GroupClient::new(self.client.clone(), &self.stream);
        let mut history = PositionHistory::default();
        loop {
            let joined = async { self.work(groups.join(GROUP, &[0]).await?, &mut history).await };
            match joined.await {
                Ok(Some(violation)) => return format!("{}/0: {violation}", self.stream),
                Err(lost @ ClientError::Truncated { .. }) => return lost.to_string(),
                Ok(None) => {}
                // Errors are expected during a fault. A group that stays stuck makes no commits.
                Err(_) => self.pace.wait().await,
            }
        }
    }

    async fn work(
        &self,
        mut member: GroupMember,
        history: &mut PositionHistory,
    ) -> Result<Option<String>, ClientError> {
        let mut next = member.position(0).unwrap_or(0);
        if let Some(violation) = history.check(next) {
            return Ok(Some(violation));
        }
        let mut reader = PartitionReader::open(self.client.clone(), &self.stream, 0).await?;
        if member.generation().is_multiple_of(2) {
            reader.share(&ReadGroup::default());
        }
        reader.seek(next);
        for _ in 0..COMMITS_PER_JOIN {
            let read = reader.read(READ_BYTES, self.pace.interval()).await?;
            for (offset, _) in read.batches.iter().flat_map(|batch| batch.records()) {
                if offset != next {
                    return Ok(Some(format!("a group's reader got offset {offset} for {next}")));
                }
                next += 1;
            }
            self.pace.wait().await;
            history.commit(next, member.commit(&[(0, next)])).await?;
            self.commits.fetch_add(1, Ordering::Relaxed);
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn position_lies_between_the_confirmed_and_the_attempted_commit() {
        let mut history = PositionHistory::default();

        history.commit(2, async { Ok::<(), ()>(()) }).now_or_never();
        history.commit(4, async { Err(()) }).now_or_never();

        assert_eq!([1, 2, 4, 5].map(|it| history.check(it).is_some()), [true, false, false, true]);
    }
}
