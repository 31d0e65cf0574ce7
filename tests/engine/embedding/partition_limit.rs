//! Fills a real shard to its limit on partitions, in a process with a cap on memory.

use futures_util::future::try_join_all;
use palisade_engine::error::CreateError;
use palisade_engine::{AppendOptions, Engine};
use palisade_tests::child::Child;
use palisade_tests::real::run_real;
use palisade_tests::world::name;
use palisade_tests::{RealWorld, batch};

use crate::TARGET;

/// Source: `docs/LIMITS.md`.
const PARTITIONS_MAX: usize = 250_000;
const AT_ONCE: usize = 1_000;
const UNDER_TWO_GIBIBYTES: [&str; 3] = ["sh", "-c", r#"ulimit -d 2097152 && exec "$0" "$@""#];

#[test]
fn full_shard_refuses_a_partition_until_one_is_deleted() {
    let Some(directory) = Child::directory() else {
        let world = RealWorld::new(TARGET);
        let test = "partition_limit::full_shard_refuses_a_partition_until_one_is_deleted";
        let child = Child::start_under(&UNDER_TWO_GIBIBYTES, test, world.directory());
        while child.next() != "done" {}
        return;
    };
    let engine = Engine::open(RealWorld::config(&directory)).unwrap();
    let open = async |index| engine.open_partition(&name(&format!("s/{index}"))).await;
    for start in (0..PARTITIONS_MAX).step_by(AT_ONCE) {
        run_real(try_join_all((start..start + AT_ONCE).map(open))).unwrap();
        Child::report("filling");
    }

    let refused = run_real(open(PARTITIONS_MAX));

    assert!(
        matches!(refused, Err(CreateError::TooManyPartitions { partitions_max: PARTITIONS_MAX })),
        "{refused:?}"
    );
    run_real(async {
        engine.delete_partition(open(9).await.unwrap().id()).await.unwrap();
        let last = open(PARTITIONS_MAX).await.unwrap();
        last.append(batch(&["served".into()]), AppendOptions::default()).await.unwrap();
    });
    Child::report("done");
}
