//! The transaction of `palisade produce --transaction`, which its writer tasks share.

use std::sync::Arc;

use anyhow::Context;
use palisade_cli::ProduceArgs;
use palisade_sidecar::client::{ClientError, DataClient, Transaction, TransactionClient};

use super::classify;
use crate::outcome::Outcome;

#[derive(Clone)]
pub(super) struct SharedTransaction(Arc<Transaction<'static>>);

impl SharedTransaction {
    /// Returns `None` if the command has no transaction.
    pub(super) async fn begin(
        client: &DataClient,
        args: &ProduceArgs,
    ) -> anyhow::Result<Option<SharedTransaction>> {
        let Some(name) = &args.transaction else { return Ok(None) };
        let timeout = args.transaction_timeout;
        let producer = TransactionClient::start_with_timeout(client.clone(), name, timeout).await;
        // The tasks borrow the producer for as long as the process runs.
        let producer = Box::leak(Box::new(producer.map_err(classify)?));
        Ok(Some(SharedTransaction(Arc::new(producer.begin().await.map_err(classify)?))))
    }

    pub(super) fn get(&self) -> &Transaction<'static> {
        &self.0
    }

    /// Commits if all of the input was `written`, and aborts otherwise. No clone may be left.
    pub(super) async fn end(
        self,
        written: anyhow::Result<()>,
        json: bool,
        report_commit: impl FnOnce(),
    ) -> anyhow::Result<Outcome> {
        let transaction = Arc::into_inner(self.0).context("a writer is still running")?;
        if let Err(error) = written {
            match transaction.abort().await {
                Ok(()) => eprintln!("the transaction was aborted"),
                Err(failure) => eprintln!("the transaction will not commit: {failure}"),
            }
            return Err(error);
        }
        match transaction.commit().await {
            Ok(()) => {}
            Err(late @ ClientError::CommitUnfinished { .. }) => eprintln!("palisade: {late}"),
            Err(unknown) if unknown.may_have_committed() => {
                if json {
                    let error = unknown.to_string();
                    println!("{}", serde_json::json!({ "outcome": "unknown", "error": error }));
                }
                eprintln!("palisade: {unknown}; readers will see all of the input or none of it");
                return Ok(Outcome::Unknown);
            }
            Err(error) => return Err(classify(error)),
        }
        report_commit();
        Ok(Outcome::Done)
    }
}
