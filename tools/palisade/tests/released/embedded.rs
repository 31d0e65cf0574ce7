//! The state of a program that has embedded release 0.4.0; see `.ci/freeze/embedded.rs`.

use palisade_engine::blocking::{Engine, WaitExt};
use palisade_engine::error::ChangeError;
use palisade_engine::{Error, Offset, RecordBatch};

use super::unpack;
use crate::log_commands::scratch;

#[test]
fn state_of_0_4_0_is_found_and_protected_and_its_open_transaction_is_aborted() -> Result<(), Error>
{
    let scratch = scratch();
    unpack("0.4.0/embedded.tar.gz", scratch.path());

    let engine = Engine::open(scratch.path())?;

    let invoices = engine.open_partition(&"invoices/0".parse()?)?;
    let values = || -> Vec<_> {
        invoices.records(Offset::ZERO).map(|record| record.unwrap().value().clone()).collect()
    };
    assert_eq!(values(), ["committed", "plain"]);
    for name in ["meta/0", "orders-groups/0", "my-coordinator/0"] {
        let log = engine.open_partition(&name.parse()?)?;
        let trimmed = log.trim(log.watermarks().committed);
        assert!(matches!(trimmed, Err(ChangeError::HoldsState)), "{name}: {trimmed:?}");
    }
    assert_eq!(engine.state("meta").wait()?.get("vote").wait()?.unwrap(), "7");
    let joined = engine.groups("orders").wait()?.join("billing", vec![0]).wait()?;
    assert_eq!(joined.offsets, [Some(Offset(1))]);

    let mut producer = engine.producer("billing")?;
    let mut transaction = producer.begin();
    transaction.append(&invoices, RecordBatch::single(b"new")?)?;
    transaction.commit()?;
    assert_eq!(values(), ["committed", "plain", "new"]);
    Ok(())
}
