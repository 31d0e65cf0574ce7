//! The example's protocol with pipelining, and with one port for each partition.

use std::net::IpAddr;

use futures_util::stream::{FuturesOrdered, FuturesUnordered, StreamExt as _};
use palisade_engine::{Freshness, Offset, Partition, Read, ReadAnswer};
use palisade_testkit::{Client, Error, Listener, Outcome, Socket};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};

use crate::example::PORT;

fn port_of(partition: u32) -> u16 {
    PORT + u16::try_from(partition).unwrap()
}

/// `put` returns the record's offset, or `None` to refuse it.
pub(crate) async fn serve(
    host: IpAddr,
    partition: u32,
    put: impl AsyncFn(&str) -> Result<Option<Offset>, Error>,
    get: impl AsyncFn(u64) -> Result<Vec<String>, Error>,
) -> Result<(), Error> {
    let answer = async |line: String| -> Result<String, Error> {
        Ok(match line.split_once(' ').unwrap() {
            ("PUT", record) => {
                put(record).await?.map_or("MOVED -\n".into(), |at| format!("OK {at}\n"))
            }
            (_, from) => {
                let records = get(from.parse()?).await?;
                let lines: String = records.iter().flat_map(|it| [it, "\n"]).collect();
                format!("OK {}\n{lines}", records.len())
            }
        })
    };
    let serve_client = async |socket: Socket| -> Result<(), Error> {
        let (reader, mut writer) = tokio::io::split(socket);
        let mut lines = BufReader::new(reader).lines();
        let mut replies = FuturesOrdered::new();
        let mut is_open = true;
        loop {
            tokio::select! {
                line = lines.next_line(), if is_open => match line.ok().flatten() {
                    Some(line) => replies.push_back(answer(line)),
                    None => is_open = false,
                },
                Some(reply) = replies.next() => {
                    let reply = reply.unwrap_or_else(|error| format!("ERR {error}\n"));
                    // A request runs to its end even if its client has left.
                    is_open &= writer.write_all(reply.as_bytes()).await.is_ok();
                }
                else => return Ok(()),
            }
        }
    };
    let listener = Listener::bind((host, port_of(partition)))?;
    let mut clients = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => clients.push(serve_client(accepted?.0)),
            Some(_) = clients.next() => {}
        }
    }
}

pub(crate) async fn read_latest(log: &Partition, from: u64) -> Result<Vec<String>, Error> {
    let latest = Read { freshness: Freshness::Latest, ..Read::from(Offset(from)) };
    Ok(read(&log.read(latest).await?, from))
}

pub(crate) fn read(answer: &ReadAnswer, from: u64) -> Vec<String> {
    let records = answer.batches.iter().flatten().filter(|(offset, _)| offset.0 >= from);
    records.map(|(_, record)| String::from_utf8_lossy(record).into_owned()).collect()
}

/// A client of one partition.
#[derive(Clone, Copy)]
pub(crate) struct PipelinedClient(pub(crate) u32);

impl PipelinedClient {
    async fn ask(
        self,
        broker: IpAddr,
        requests: String,
    ) -> Result<Lines<BufReader<Socket>>, Error> {
        let mut socket = Socket::connect((broker, port_of(self.0))).await?;
        socket.write_all(requests.as_bytes()).await?;
        Ok(BufReader::new(socket).lines())
    }
}

impl Client for PipelinedClient {
    async fn append(&mut self, broker: IpAddr, record: &str) -> Result<Outcome, Error> {
        Ok(self.append_pipelined(broker, &[record.to_owned()]).await?[0])
    }

    async fn append_pipelined(
        &mut self,
        broker: IpAddr,
        records: &[String],
    ) -> Result<Vec<Outcome>, Error> {
        let requests = records.iter().flat_map(|record| ["PUT ", record, "\n"]);
        let mut replies = self.ask(broker, requests.collect()).await?;
        let mut outcomes = Vec::new();
        for _ in records {
            outcomes.push(match replies.next_line().await?.ok_or("closed")?.split_once(' ') {
                Some(("OK", offset)) => Outcome::Acknowledged(offset.parse()?),
                Some(("MOVED", _)) => Outcome::Refused,
                _ => Outcome::Unknown,
            });
        }
        Ok(outcomes)
    }

    async fn read(&mut self, broker: IpAddr, from: u64) -> Result<Vec<String>, Error> {
        let mut lines = self.ask(broker, format!("GET {from}\n")).await?;
        let reply = lines.next_line().await?.ok_or("closed")?;
        let mut records = Vec::new();
        for _ in 0..reply.strip_prefix("OK ").ok_or(reply.as_str())?.parse()? {
            records.push(lines.next_line().await?.ok_or("closed")?);
        }
        Ok(records)
    }
}
