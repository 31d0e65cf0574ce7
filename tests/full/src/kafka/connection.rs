//! A connection to one Kafka broker, with one request in flight.

use std::net::IpAddr;

use palisade_kafka::messages::{
    ErrorCode, FindCoordinatorRequest, MetadataRequest, MetadataRequestTopic, Request,
    decode_response, encode_request,
};
use palisade_testkit::{Error, Member, Socket};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

#[derive(Default)]
pub(super) struct Connection(Option<(IpAddr, Socket)>);

impl Connection {
    /// Sends a request in its newest classic version.
    pub(super) async fn call<R: Request>(
        &mut self,
        broker: IpAddr,
        request: &R,
    ) -> Result<R::Response, Error> {
        self.call_at(broker, R::API.classic_version(), request).await
    }

    /// Connects first, unless the previous call to the same broker has been answered.
    pub(super) async fn call_at<R: Request>(
        &mut self,
        broker: IpAddr,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Error> {
        let response = self.exchange(broker, &encode_request(request, version, 0).concat()).await?;
        Ok(decode_response::<R>(response.into(), version)?.1)
    }

    /// Asks a broker for the leader of a topic's first partition.
    pub(super) async fn find_leader(
        &mut self,
        asked: IpAddr,
        topic: &str,
    ) -> Result<IpAddr, Error> {
        let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), topic_id: 0 }]);
        let found = self.call(asked, &MetadataRequest { topics, ..Default::default() }).await?;
        check(found.topics[0].error_code)?;
        let id = found.topics[0].partitions[0].leader_id;
        let leader = found.brokers.iter().find(|it| it.node_id == id).ok_or("no leader")?;
        Ok(leader.host.parse()?)
    }

    /// The key type is 0 for a group, and 1 for a transactional id.
    pub(super) async fn find_coordinator(
        &mut self,
        key: &str,
        key_type: i8,
    ) -> Result<IpAddr, Error> {
        let find = FindCoordinatorRequest { key: key.into(), key_type, ..Default::default() };
        let found = self.call(any_broker(), &find).await?;
        check(found.error_code)?;
        Ok(found.host.parse()?)
    }

    async fn exchange(&mut self, broker: IpAddr, request: &[u8]) -> Result<Vec<u8>, Error> {
        let mut socket = match self.0.take() {
            Some((connected, socket)) if connected == broker => socket,
            _ => Socket::connect((broker, super::PORT)).await?,
        };
        socket.write_all(request).await?;
        let mut response = vec![0; socket.read_u32().await? as usize];
        socket.read_exact(&mut response).await?;
        self.0 = Some((broker, socket));
        Ok(response)
    }
}

pub(super) fn any_broker() -> IpAddr {
    Member::Node(fastrand::u8(1..=3)).address().ip()
}

pub(super) fn check(code: ErrorCode) -> Result<(), Error> {
    if code == ErrorCode::NONE { Ok(()) } else { Err(format!("Kafka error {}", code.0).into()) }
}
