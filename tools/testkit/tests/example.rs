//! The test of the example broker from `docs/TESTKIT.md`.

use std::net::IpAddr;

use palisade_sidecar::{NodeConfig, types::Policy};
use palisade_testkit::{Client, Error, Failure, Outcome, Simulation, Socket};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};

use crate::broker;

pub(crate) const PORT: u16 = 7001;

pub(crate) async fn start(config: NodeConfig) -> Result<(), Error> {
    let address = (config.listen.ip(), PORT).into();
    broker::run_broker(config, address).await
}

async fn ask(broker: IpAddr, line: String) -> Result<(String, Lines<BufReader<Socket>>), Error> {
    let mut socket = Socket::connect((broker, PORT)).await?;
    socket.write_all(line.as_bytes()).await?;
    let mut lines = BufReader::new(socket).lines();
    Ok((lines.next_line().await?.ok_or("closed")?, lines))
}

pub(crate) struct LineClient;

impl Client for LineClient {
    async fn append(&mut self, broker: IpAddr, record: &str) -> Result<Outcome, Error> {
        let (reply, _) = ask(broker, format!("PUT {record}\n")).await?;
        match reply.split_once(' ') {
            Some(("OK", offset)) => Ok(Outcome::Acknowledged(offset.parse()?)),
            Some(("MOVED", _)) => Ok(Outcome::Refused),
            _ => Err(reply.into()),
        }
    }

    async fn read(&mut self, broker: IpAddr, from: u64) -> Result<Vec<String>, Error> {
        let (reply, mut lines) = ask(broker, format!("GET {from}\n")).await?;
        let mut records = Vec::new();
        for _ in 0..reply.strip_prefix("OK ").ok_or(reply.as_str())?.parse()? {
            records.push(lines.next_line().await?.ok_or("closed")?);
        }
        Ok(records)
    }
}

#[test]
fn broker_survives_random_faults() -> Result<(), Failure> {
    let simulation = Simulation::new(start, || LineClient).stream("lines", Policy::SelfElect);
    simulation.run(0..5).map(drop)
}
