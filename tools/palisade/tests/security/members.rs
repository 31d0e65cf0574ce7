//! Who may act as a voter, a node or a replica, and how a running cluster moves to TLS.

use std::io::{Read, Write};
use std::net::TcpStream;

use palisade_process::certificates::Holder;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::types::Lane;
use palisade_sidecar_metadata::wire::encode;
use palisade_sidecar_metadata::wire::hello::{Hello, SESSION_MAGIC};
use serde_json::Value;

use super::secured::{As, MEMBER, Secured};
use crate::harness::{Cluster, TIMEOUT};

/// The first bytes from a replica, with its version, and those from a voter.
const REPLICA_HELLO: &[u8] = b"PREPLICA\x01";
const VOTER_MAGIC: &[u8] = b"PALVOTE1";

/// Sends `request`, and returns the first bytes of the response. They are empty if there is none.
fn ask(secured: &Secured, name: &str, who: As<'_>, request: &[u8]) -> Vec<u8> {
    fn exchange(mut stream: impl Read + Write, request: &[u8]) -> Vec<u8> {
        let mut response = vec![0; 4096];
        let read = stream.write_all(request).and_then(|()| stream.read(&mut response));
        response.truncate(read.unwrap_or(0));
        response
    }
    let address = secured.cluster.address(name);
    match who {
        As::Plaintext => exchange(TcpStream::connect(address).unwrap(), request),
        As::Certificate(stem) => exchange(secured.pki.connect(&address, Some(stem)), request),
        _ => exchange(secured.pki.connect(&address, None), request),
    }
}

fn framed(payload: &[u8]) -> Vec<u8> {
    [&u32::try_from(payload.len()).unwrap().to_le_bytes(), payload].concat()
}

/// Claims to be `claimed` with every wrong credential. The last is a user with that very name.
fn for_each_impostor(secured: &Secured, claimed: &str, check: impl Fn(As<'_>)) {
    let expired = format!("{claimed}-expired");
    let foreign = format!("{claimed}-foreign");
    [As::Plaintext, As::Anonymous].into_iter().for_each(&check);
    ["root", "v3", &expired, &foreign].map(As::Certificate).into_iter().for_each(&check);
    let paths = ["pem", "key"].map(|it| secured.pki.path(&format!("{claimed}.{it}")));
    let genuine = paths.each_ref().map(|path| std::fs::read(path).unwrap());
    secured.pki.issue(Holder::User(claimed));
    check(As::Certificate(claimed));
    paths.iter().zip(genuine).for_each(|(path, bytes)| std::fs::write(path, bytes).unwrap());
}

/// Returns a cluster with an administrator `root`, and its id.
fn cluster_with_replicas() -> (Secured, u128) {
    let secured = Secured::formed(3, 2);
    secured.add_user("root", "--administer");
    secured.done(MEMBER, "stream create s --replicas 2", "");
    secured.done(MEMBER, "produce s", "record\n");
    let admin = AdminClient::with_credentials(
        vec![secured.admin("n1")],
        secured.pki.credentials(Some("root")),
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let node = runtime.block_on(admin.node(TIMEOUT)).unwrap();
    let id = uuid::Uuid::parse_str(&node.cluster.unwrap()).unwrap().as_u128();
    (secured, id)
}

#[test]
fn only_the_named_member_may_act_as_a_replica_a_node_or_a_voter() {
    let (secured, cluster) = cluster_with_replicas();
    let has = |response: &[u8], part: &[u8]| response.windows(part.len()).any(|it| it == part);

    let hello = [REPLICA_HELLO, &cluster.to_le_bytes(), &2u32.to_le_bytes(), &[7; 16]].concat();
    let is_replica = |who: As<'_>| has(&ask(&secured, "n1", who, &framed(&hello)), REPLICA_HELLO);
    assert!(is_replica(As::Certificate("n2")));
    for_each_impostor(&secured, "n2", |who| assert!(!is_replica(who), "{who:?}"));

    // A comparison of directories, from node 2: the version, the variant, and no stamps.
    let compare =
        framed(&[&[10, 0], &postcard::to_stdvec(&cluster).unwrap()[..], &[2, 0]].concat());
    let compares = |who: As<'_>| !ask(&secured, "n1", who, &compare).is_empty();
    assert!(compares(As::Certificate("n2")));
    for_each_impostor(&secured, "n2", |who| assert!(!compares(who), "{who:?}"));

    for lane in [Lane::Control, Lane::Lease, Lane::Lookup] {
        let hello =
            Hello { lane, cluster: Some(cluster), name: "n2".into(), node: None, incarnation: 1 };
        let hello = [&SESSION_MAGIC[..], &framed(&encode(&hello))].concat();
        let id = postcard::to_stdvec(&cluster).unwrap();
        let is_node = |who: As<'_>| has(&ask(&secured, "v1", who, &hello), &id);
        assert!(is_node(As::Certificate("n2")));
        for_each_impostor(&secured, "n2", |who| assert!(!is_node(who), "{who:?} {lane:?}"));
    }

    // A greeting from a later lineage makes a voter step aside for good.
    let ids = (uuid::Uuid::from_u128(7), Some(uuid::Uuid::from_u128(cluster)));
    let introduction = (7u16, 10u8, uuid::Uuid::from_u128(8), None::<()>);
    let hello = (6u16, "v2", "v1", 2u64, ids, 9u64, 0u64, introduction);
    let hello = postcard::to_stdvec(&hello).unwrap();
    let head = [u32::try_from(hello.len()).unwrap(), crc32fast::hash(&hello)].map(u32::to_le_bytes);
    let hello = [VOTER_MAGIC, &head.concat(), &hello].concat();
    for_each_impostor(&secured, "v2", |who| drop(ask(&secured, "v1", who, &hello)));
    secured.done(MEMBER, "stream create unharmed", "");
    assert_eq!(secured.http("v1", "GET /ready/voter", None), 200);
    ask(&secured, "v1", As::Certificate("v2"), &hello);
    secured.cluster.until("v1 steps aside", || secured.http("v1", "GET /ready/voter", None) == 503);
}

#[test]
fn running_cluster_moves_to_tls_by_rolling_restarts() {
    let cluster = Cluster::formed(3, 3);
    assert_eq!(cluster.palisade(&["v1"], &["stream", "create", "s", "--replicas", "3"]).code, 0);
    let mut secured = Secured::around(cluster);
    let mut sent = String::new();
    let is_loopback = secured.cluster.address("v1").starts_with("127.");
    let is_open = |secured: &Secured, who| {
        secured.run(who, "v1", "doctor --json", "").1.contains("port_open")
    };
    assert_eq!(is_open(&secured, As::Plaintext), !is_loopback);

    for (mode, who) in
        [("accept", As::Plaintext), ("prefer", As::Plaintext), ("require", As::Token("app"))]
    {
        if mode == "require" {
            secured.add_user("app", "--status --produce s --consume s");
        }
        let is_anonymous = (mode != "require").to_string();
        secured.cluster.set_environment("PALISADE_ALLOW_ANONYMOUS", &is_anonymous);
        secured.cluster.set_environment("PALISADE_TLS_MODE", mode);
        for name in secured.cluster.names() {
            assert!(secured.cluster.terminate(&name).success());
            secured.cluster.start(&name);
            secured.until_ready(&name, if name.starts_with('n') { "data" } else { "voter" });
            let record = format!("{mode} {name}\n");
            secured.done(
                who,
                &format!("produce s --deadline 60s --producer {}", sent.len() + 1),
                &record,
            );
            sent += &record;
        }
    }

    assert!(secured.done(As::Token("app"), "consume s", "").starts_with(&sent));
    assert_eq!(secured.run(As::Plaintext, "n1", "status", "").0, 3);
    secured.done(As::Token("app"), &format!("status --admin {}", secured.cluster.admin("n1")), "");
    secured.issue_expiring("v1");
    secured.cluster.until("doctor sees the certificate", || {
        secured.run(MEMBER, "v1", "doctor --json", "").1.contains("certificate_expires")
    });
    secured.cluster.until("no port is open", || !is_open(&secured, MEMBER));
}

#[test]
fn recovery_does_not_take_voters_that_refuse_it_for_lost() {
    let mut secured = Secured::formed(3, 0);
    secured.add_user("root", "--administer");
    secured.until_done(As::Token("root"), "v3", "user list");
    assert!(secured.cluster.terminate("v3").success());
    let directory = format!("--data-dir {}", secured.cluster.directory("v3").display());
    let plan = secured.run(As::Plaintext, "v1", &format!("recover plan --json {directory}"), "").1;
    let plan: Value = serde_json::from_str(&plan).unwrap();
    let apply = format!("recover apply {directory} --plan {}", plan["id"].as_str().unwrap());

    // A voter refuses a certificate after the caller's handshake has ended. That races with the
    // caller's first write, so the case is repeated.
    let foreign = [As::Certificate("root-foreign"); 30];
    for who in [As::Plaintext, As::Anonymous, As::Certificate("v3")].into_iter().chain(foreign) {
        let (code, output) = secured.run(who, "v1", &apply, "");
        assert_eq!(code, 3, "{who:?}: {output}");
        assert!(!output.contains("os error"), "{who:?}: {output}");
    }

    ["v1", "v2"].into_iter().for_each(|name| secured.cluster.kill(name));
    secured.done(As::Certificate("v3"), &apply, "");
    secured.cluster.start("v3");
    secured.until_done(MEMBER, "v3", "user confirm");
    secured.until_done(As::Token("root"), "v3", "user create later");
}
