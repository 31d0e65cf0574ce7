//! Serves the example's protocol on the kit's sockets, for the brokers of these tests.

use std::net::IpAddr;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use palisade_engine::{Freshness, Offset, Partition, Read};
use palisade_testkit::{Error, Listener, Socket};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use crate::example::PORT;

/// `put` returns the record's offset, or `None` to refuse it.
pub(crate) async fn serve(
    host: IpAddr,
    put: impl AsyncFn(&str) -> Result<Option<Offset>, Error>,
    get: impl AsyncFn(u64) -> Result<Vec<String>, Error>,
) -> Result<(), Error> {
    let answer = async |mut socket: Socket| -> Result<(), Error> {
        let line = BufReader::new(&mut socket).lines().next_line().await?.ok_or("closed")?;
        let reply = match line.split_once(' ').unwrap() {
            ("PUT", record) => {
                put(record).await?.map_or("MOVED -\n".into(), |at| format!("OK {at}\n"))
            }
            (_, from) => {
                let records = get(from.parse()?).await?;
                format!("OK {}\n{}\n", records.len(), records.join("\n"))
            }
        };
        Ok(socket.write_all(reply.as_bytes()).await?)
    };
    let listener = Listener::bind((host, PORT))?;
    let mut requests = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => requests.push(answer(accepted?.0)),
            // A failed request closes its connection.
            Some(_) = requests.next() => {}
        }
    }
}

pub(crate) async fn read_latest(log: &Partition, from: u64) -> Result<Vec<String>, Error> {
    let read = log.read(Read { freshness: Freshness::Latest, ..Read::from(Offset(from)) }).await?;
    let records = read.batches.iter().flatten().filter(|(offset, _)| offset.0 >= from);
    Ok(records.map(|(_, record)| String::from_utf8_lossy(record).into_owned()).collect())
}
