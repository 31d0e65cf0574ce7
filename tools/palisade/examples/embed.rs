//! The README's example: embeds the engine, appends a batch durably, and reads it back.
//!
//! ```sh
//! cargo run --release --example embed
//! ```

use palisade_engine::{AppendOptions, RecordBatch, blocking::Engine};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir_in(".")?; // or a path of your own
    let engine = Engine::open(directory.path())?;
    let orders = engine.open_partition(&"orders/0".parse()?)?;

    // A batch is the unit of append: its records become durable together.
    let mut batch = RecordBatch::builder();
    batch.push(b"first order")?;
    batch.push(b"second order")?;

    // By default this returns once the batch is synced.
    let appended = orders.append(batch.finish(), AppendOptions::default())?;

    for record in orders.records(appended.base_offset) {
        let record = record?;
        println!("{}: {}", record.offset(), String::from_utf8_lossy(record.value()));
    }
    engine.close()?;
    Ok(())
}
