//! What TLS and access control cost: the same loads on a secured node and on a plain one.

use std::path::Path;
use std::time::Duration;

use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{AppendWork, batch_filling, batch_of};
use palisade_benches::ratio::{Comparison, RatioTable, scaled};
use palisade_benches::stopwatch::quantile;
use palisade_process::certificates::{Certified, Holder, now};
use palisade_sidecar::admin::{AdminAnswer, UserRequest};
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::security::{
    Credentials, PeerIdentity, Rights, Security, Tls, TlsFiles, TlsMode, User, UserChange,
};

use crate::cluster::Cluster;
use crate::node::Node;
use crate::{ratio, trim};

/// Starts a node that requires credentials. Its client is a user with rights on a prefix.
pub(crate) fn secured_node(directory: &Path) -> Node {
    let expires = now() + Duration::from_hours(24);
    let authority = Certified::authority(expires).expect("the clock is set");
    let tls_of = |holder: Holder<'_>| {
        let (Holder::Member(name, _) | Holder::User(name)) = holder;
        let own = authority.issue(holder, expires).expect("the authority is valid");
        let texts = [("ca", &authority.certificate), ("pem", &own.certificate), ("key", &own.key)];
        let [ca, certificate, key] = texts.map(|(extension, text)| {
            let path = directory.with_extension(format!("{name}.{extension}"));
            std::fs::write(&path, text).map(|()| path).expect("free space")
        });
        let files = TlsFiles::new(ca).with_certificate(certificate, key);
        Tls::load(files, TlsMode::Require).expect("the files are valid")
    };
    let mut cluster = Cluster::start_with(directory, 1, 1, |name| {
        Security::new(tls_of(Holder::Member(name, &[])))
    });
    let mut rights = Rights::default();
    (rights.produce, rights.consume) = (vec!["tls*".to_owned()], vec!["tls*".to_owned()]);
    let request = UserRequest::new(UserChange::Create(User::new("app", rights, None)));
    let access = cluster.members.nodes[0].access();
    cluster.voter_runtime.block_on(async {
        let answer = cluster.admin.change_user(&request, Duration::from_mins(1)).await;
        assert!(matches!(answer, Ok(AdminAnswer::Admitted { .. })), "{answer:?}");
        while access.authenticate(&PeerIdentity::User("app".to_owned()), None).is_err() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    let address = cluster.members.nodes[0].data_address().expect("the node listens").to_string();
    let credentials = Credentials::new(tls_of(Holder::User("app")));
    cluster.client =
        DataClient::with_credentials(DataClientConfig::new(vec![address]), credentials);
    Node::of(cluster)
}

pub(crate) fn compare(table: &mut RatioTable, secured: &Node, plain: &Node) {
    let batch = batch_filling(256 << 10);
    let work = AppendWork { count: scaled(2_048), window: 16 };
    let [with, without] = [secured, plain].map(|node| {
        let partitions = node.create("tls-large", 4);
        let batch = &batch;
        move || {
            let elapsed = node.append(("tls-large", 4), batch, work);
            trim(&partitions);
            work.count as f64 / elapsed.as_secs_f64()
        }
    });
    table.alternate(
        ratio("TLS: 256 KiB, 4 partitions", "batches/s", "plaintext", 0.6),
        with,
        without,
    );

    let [with, without] = [secured, plain].map(|node| {
        let _partitions = node.create("tls-alone", 1);
        let batch = batch_of(1, 1024);
        move || {
            let one = |_| node.append(("tls-alone", 1), &batch, AppendWork { count: 1, window: 1 });
            quantile(&mut (0..scaled(2_000)).map(one).collect::<Vec<_>>(), 0.5).as_secs_f64() * 1e6
        }
    });
    let comparison = Comparison {
        work: "TLS: one 1 KiB record, p50".to_owned(),
        unit: "us",
        beside: "plaintext",
        relation: Relation::Difference,
        goal: Some(Goal::RelationAtMost(40.0)),
    };
    table.alternate(comparison, with, without);
}
