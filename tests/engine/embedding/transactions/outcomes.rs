//! A producer learns the outcome of a commit that it has cancelled.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::select;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::transactions::Decision;
use palisade_tests::{SimulatedWorld, World};

use super::Shop;

#[test]
fn outcome_matches_the_logs_wherever_the_commit_is_cancelled() {
    let world = SimulatedWorld::new(1);
    let shop = Shop::open(&world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        let mut expected = Vec::new();
        let mut aborts = 0;

        for micros in (0..2_000).step_by(50) {
            let mut transaction = shop.write(&mut producer, "tea").await;
            transaction.send(&shop.invoices, super::record("pie")).await.unwrap();
            transaction.send(&shop.audit, super::record("pie")).await.unwrap();
            let timeout = world.runtime().sleep(Duration::from_micros(micros));
            drop(select(timeout, pin!(transaction.commit())).await);

            match producer.outcome().await.unwrap() {
                Decision::Commit => expected.extend(["tea", "pie"]),
                Decision::Abort => aborts += 1,
            }

            shop.check(&expected).await;
        }

        assert!(aborts > 0 && !expected.is_empty(), "{aborts} aborts");
    });
}
