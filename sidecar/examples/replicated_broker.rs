//! A replicated, line-based broker. Each process runs a voter, a node and this protocol:
//!
//! - `PUT text` replies `OK offset` once the record is committed.
//! - `GET offset` replies `OK count`, followed by that many records, one a line.
//! - A broker that does not own the log replies `MOVED address`, or `ERR reason` during an
//!   election.
//!
//! Start three of them, with `a`, `b` and `c` and their own ports, and talk to any one with `nc`:
//!
//! ```sh
//! cargo run -p palisade-sidecar --example replicated_broker -- a /tmp/broker-a 127.0.0.1:7001 \
//!     a=127.0.0.1:7101,b=127.0.0.1:7102,c=127.0.0.1:7103
//! ```

use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use palisade_engine::io::disk::Disk;
use palisade_engine::io::transport::{Connection, Listener, Transport};
use palisade_engine::io::{ByteStream, Environment, ShardMain};
use palisade_engine::{AppendOptions, Engine, Offset, Partition, Read, RecordBatch, ShardIndex};
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::{NodeAgent, NodeConfig, Routes, Voter, VoterConfig};
use tokio::sync::oneshot;

type Error = Box<dyn std::error::Error + Send + Sync>;

const STREAM: &str = "lines";
/// The label under which each node publishes the address of this protocol.
const ADDRESS_LABEL: &str = "lines.address";
const LINE_BYTES_MAX: usize = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(120);

#[tokio::main]
async fn main() -> Result<(), Error> {
    run(&std::env::args().skip(1).collect::<Vec<_>>()).await
}

pub(crate) async fn run(arguments: &[String]) -> Result<(), Error> {
    let [name, directory, address, voters] = arguments else {
        return Err("usage: NAME DIRECTORY ADDRESS NAME=VOTER_ADDRESS,...".into());
    };
    let peers = voters.split(',').map(|voter| voter.split_once('=').ok_or("expected NAME=ADDRESS"));
    let peers = peers.map(|peer| peer.map(|(name, address)| (name.to_owned(), address.to_owned())));
    let peers: Vec<(String, String)> = peers.collect::<Result<_, _>>()?;
    let (_, own) = peers.iter().find(|(peer, _)| peer == name).ok_or("NAME is not a voter")?;
    let config =
        VoterConfig::new(name, Path::new(directory).join("voter"), own.parse()?, peers.clone());
    let voter = Voter::start(config).await?;

    let voters = peers.iter().map(|(_, address)| address.clone()).collect();
    let config = NodeConfig::new(name, Path::new(directory).join("node"), voters);
    let broker = run_broker(NodeConfig { pin_shards: false, ..config }, address.parse()?);
    tokio::try_join!(broker, create_stream(&voter, peers.len())).map(drop)
}

/// Runs the node and the protocol. `docs/TESTKIT.md` tests this function.
pub(crate) async fn run_broker(mut config: NodeConfig, address: SocketAddr) -> Result<(), Error> {
    config.labels = Some([(ADDRESS_LABEL.to_owned(), address.to_string())].into());
    config.refuses_clients = true;
    let node = NodeAgent::start(config).await?;
    node.ready(TIMEOUT).await?;

    let engine = node.engine().ok_or("no engine")?;
    let (ended, outcome) = oneshot::channel();
    let server = Server { address, engine: engine.clone(), routes: node.routes(), ended };
    engine.spawn_main(ShardIndex(0), server)?;
    node.set_client_port(STREAM, Some(address.to_string()));
    tokio::select! {
        outcome = outcome => outcome?,
        error = node.failed() => Err(error.into()),
    }
}

/// Creates the stream once every broker has registered. All of them try, and one succeeds.
async fn create_stream(voter: &Voter, brokers: usize) -> Result<(), Error> {
    let admin = AdminClient::new(vec![format!("http://{}", voter.admin_address())]);
    while admin.nodes(TIMEOUT).await?.len() < brokers {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let replicas = u8::try_from(brokers.min(3))?;
    let stream = CreateStreamRequest { name: STREAM.to_owned(), replicas, ..Default::default() };
    match admin.create_stream(&stream, TIMEOUT).await? {
        AdminAnswer::Admitted { .. } => Ok(()),
        AdminAnswer::Refused { reason, .. } if reason == "stream_exists" => Ok(()),
        answer => Err(format!("the stream was not created: {answer:?}").into()),
    }
}

/// The protocol's server. It runs on the shard, so its calls to the log never cross threads.
struct Server {
    address: SocketAddr,
    engine: Engine,
    routes: Routes,
    ended: oneshot::Sender<Result<(), Error>>,
}

/// The log, while this node owns it. The handle is bound to that epoch.
type Owned = Rc<RefCell<Option<Partition>>>;

impl ShardMain for Server {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let owned = Owned::default();
        let mut events = self.engine.ownership_events();
        let serving = async {
            let listener = environment.transport.listen(self.address).await?;
            println!("listening on {}", self.address);
            loop {
                tokio::select! {
                    event = events.next() => {
                        let Some(event) = event else { return Ok(()) };
                        *owned.borrow_mut() = event.handle(&self.engine);
                    }
                    connection = listener.accept() => {
                        let client = serve(connection?, owned.clone(), self.routes.clone());
                        environment.runtime.spawn(Box::pin(async {
                            client.await.unwrap_or_else(|error| eprintln!("a client: {error}"));
                        }));
                    }
                }
            }
        };
        let outcome = serving.await;
        drop(self.ended.send(outcome));
    }
}

async fn serve(connection: impl Connection, owned: Owned, routes: Routes) -> Result<(), Error> {
    let mut stream = ByteStream::new(connection);
    while let Some(line) = stream.read_until(b'\n', LINE_BYTES_MAX).await? {
        let log = owned.borrow().clone();
        let reply = match log {
            Some(log) => answer(line.trim_ascii_end(), &log).await,
            None => redirect(&routes),
        };
        let reply = reply.unwrap_or_else(|error| format!("ERR {error}\n").into_bytes());
        stream.write(vec![reply.into()]).await?;
    }
    Ok(())
}

fn redirect(routes: &Routes) -> Result<Vec<u8>, Error> {
    let table = routes.current();
    let address = table.owner(STREAM, 0).and_then(|owner| owner.labels.get(ADDRESS_LABEL));
    Ok(format!("MOVED {}\n", address.ok_or("the log has no owner; try again")?).into_bytes())
}

/// The engine fences both calls, so an owner that was replaced neither acknowledges nor serves.
async fn answer(line: &[u8], log: &Partition) -> Result<Vec<u8>, Error> {
    if let Some(text) = line.strip_prefix(b"PUT ") {
        let appended = log.append(RecordBatch::single(text)?, AppendOptions::default()).await?;
        return Ok(format!("OK {}\n", appended.base_offset).into_bytes());
    }
    let offset = line.strip_prefix(b"GET ").ok_or("expected PUT text or GET offset")?;
    let from = Offset(std::str::from_utf8(offset)?.parse()?);
    let read = log.read(Read::from(from)).await?;
    let mut reply = format!("OK {}\n", read.next_offset.0 - from.0).into_bytes();
    for (_, record) in read.batches.iter().flatten() {
        reply.extend_from_slice(record);
        reply.push(b'\n');
    }
    Ok(reply)
}
