//! A consumer that writes one result for each input, and stores its position in the same
//! transaction. The members of its group keep taking the partition from each other.

use fastrand::Rng;
use palisade_sidecar::client::{ClientError, Decision, GroupClient};

use super::books::Books;
use super::history::Content;
use super::{GROUP, INPUT, OUTPUT, TIMEOUT};

/// Works until the books are stopped, and calls `committed` after each commit.
pub(super) async fn run(books: &Books, name: &str, seed: u64, committed: impl Fn()) {
    let mut random = Rng::with_seed(seed);
    while !books.is_over() {
        // Errors are expected during a fault. A group that stays stuck makes no commits.
        drop(work(books, name, &mut random, &committed).await);
        for _ in 0..random.u8(1..=6) {
            books.pace.wait().await;
        }
    }
}

/// Joins the group, and works until anything fails.
async fn work(
    books: &Books,
    name: &str,
    random: &mut Rng,
    committed: impl Fn(),
) -> Result<(), ClientError> {
    let mut producer = books.start(name, TIMEOUT).await?;
    let groups = GroupClient::new(books.client.clone(), INPUT.stream);
    let member = groups.join(GROUP, &[INPUT.partition]).await?;
    let mut position = member.position(INPUT.partition).unwrap_or(0);
    while !books.is_over() {
        let (inputs, next) = books.read(INPUT, position).await?;
        if next == position {
            continue;
        }
        let results = Vec::from_iter(inputs.into_keys().map(Content::ResultOf));
        let transaction = producer.begin().await?;
        let number = books.history().begin();
        let appending = async {
            if !results.is_empty() {
                books.append(&transaction, number, OUTPUT, &results).await?;
            }
            Ok(())
        };
        let offsets = [(INPUT.partition, next)];
        tokio::try_join!(appending, transaction.store(&member, &offsets))?;
        match random.u8(..8) {
            0 => {
                transaction.abort().await?;
                continue;
            }
            // A competitor may join while the position is pending.
            1..3 => books.pace.wait().await,
            _ => {}
        }
        let decision = match books.commit(transaction, number).await {
            None => books.settle(&mut producer, number).await,
            known => known,
        };
        match decision {
            Some(Decision::Commit) => {
                position = next;
                committed();
            }
            Some(Decision::Abort) => {}
            None => break,
        }
        books.pace.wait().await;
    }
    Ok(())
}
