//! The README's example: embeds the engine, appends a batch durably, and reads it back.
//!
//! ```sh
//! cargo run --release --example embed
//! ```

use palisade_engine::{AppendOptions, Engine, Read, RecordBatch};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir_in(".")?; // or a path of your own
    let engine = Engine::open(directory.path())?;
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    runtime.block_on(async {
        let orders = engine.open_partition(&"orders/0".parse()?).await?;

        // A batch is the unit of append: its records become durable together.
        let mut batch = RecordBatch::builder();
        batch.push(b"first order")?;
        batch.push(b"second order")?;

        // By default this resolves once the batch is synced.
        let appended = orders.append(batch.finish(), AppendOptions::default()).await?;

        let answer = orders.read(Read::from(appended.base_offset)).await?;
        for stored in &answer.batches {
            for (offset, record) in stored.iter() {
                println!("{offset}: {}", String::from_utf8_lossy(record));
            }
        }
        engine.close().await?;
        Ok(())
    })
}
