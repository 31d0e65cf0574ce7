//! Writes `tools/palisade/tests/released/0.4.0/embedded.tar.gz`: the state of a program that embeds
//! release 0.4.0 under names of its own, and crashes in a transaction. Run it as an example of that
//! release's engine, and pack its directory as `directories` does.

use palisade_engine::blocking::wait;
use palisade_engine::groups::Groups;
use palisade_engine::keyed::KeyedState;
use palisade_engine::transactions::Transactions;
use palisade_engine::{Engine, IoChoice, Offset, RecordBatch};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = std::env::args().nth(1).ok_or("name a directory")?;
    let engine = Engine::builder(directory).shards(1).io(IoChoice::Auto).open()?;
    wait(async {
        let invoices = engine.open_partition(&"invoices/0".parse()?).await?;
        let meta = KeyedState::open(engine.open_partition(&"meta/0".parse()?).await?).await?;
        meta.put("vote", "7").await?;
        let groups =
            Groups::open(engine.open_partition(&"orders-groups/0".parse()?).await?).await?;
        let generation = groups.join("billing", vec![0]).await?.generation;
        let log = engine.open_partition(&"my-coordinator/0".parse()?).await?;
        let transactions = Transactions::open(&engine, log, [groups.clone()]).await?;
        let mut producer = transactions.producer("billing").await?;

        let mut transaction = producer.begin();
        transaction.append(&invoices, RecordBatch::single(b"committed")?).await?;
        transaction.store(&groups, "billing", generation, [(0, Offset(1))]).await?;
        transaction.commit().await?;

        let mut transaction = producer.begin();
        transaction.append(&invoices, RecordBatch::single(b"open")?).await?;
        transaction.store(&groups, "billing", generation, [(0, Offset(2))]).await?;
        invoices.append(RecordBatch::single(b"plain")?, Default::default()).await?;
        std::process::exit(0)
    })
}
