//! One instance of the user's client, whose calls time out.

use std::time::Duration;

use palisade_workload::log_history::unpadded;
use tokio::time::timeout;

use super::NewClient;
use crate::client::AnyClient;
use crate::{Error, Member, Outcome};

pub(super) struct Connection {
    new_client: NewClient,
    partition: u32,
    timeout: Duration,
    /// `None` after a failure, so that the next call gets a new client.
    client: Option<Box<dyn AnyClient>>,
}

impl Connection {
    pub(super) fn new(new_client: NewClient, partition: u32, timeout: Duration) -> Connection {
        Connection { new_client, partition, timeout, client: None }
    }

    pub(super) async fn append(
        &mut self,
        broker: Member,
        records: &[String],
    ) -> Result<Vec<Outcome>, Error> {
        self.call(async |client| match records {
            [record] => Ok(vec![client.append(broker.host(), record).await?]),
            _ => client.append_pipelined(broker.host(), records).await,
        })
        .await
    }

    pub(super) async fn read(&mut self, broker: Member, from: u64) -> Result<Vec<String>, Error> {
        let records = self.call(async |client| client.read(broker.host(), from).await).await?;
        Ok(records.iter().map(|record| unpadded(record.as_bytes())).collect())
    }

    async fn call<T>(
        &mut self,
        call: impl AsyncFnOnce(&mut Box<dyn AnyClient>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut client = self.client.take().unwrap_or_else(|| (self.new_client)(self.partition));
        let answer = timeout(self.timeout, call(&mut client)).await.or(Err("no answer"))??;
        self.client = Some(client);
        Ok(answer)
    }
}
