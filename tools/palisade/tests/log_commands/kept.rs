//! `palisade log kept`, on the directories of real nodes that return after `partition recover`.

use serde_json::{Value, json};

use super::{palisade, scratch};
use crate::harness::Cluster;
use crate::harness::history::append_one;
use crate::harness::partitions::{NODES, VOTERS, change, create, owner, partition};

#[test]
fn replica_that_returns_after_a_recovery_saves_the_dropped_records() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "orders", 1, "serve-settled");
    let nodes = NODES.map(|node| cluster.address(node));
    append_one(&nodes, "orders", "everywhere");
    let holder = owner(&cluster, "v1", "orders");
    let survivor = NODES.into_iter().find(|node| *node != holder).unwrap();
    cluster.until("the survivor has the first record", || {
        cluster.get(survivor, "/v1/node").json["partitions"][0]["watermarks"]["durable"] == 1
    });
    cluster.kill(survivor);
    append_one(&nodes, "orders", "given up");
    NODES.into_iter().filter(|node| *node != survivor).for_each(|node| cluster.kill(node));
    cluster.start(survivor);
    cluster.until_serving();
    cluster.until("the loss is accepted", || {
        let shown = partition(&cluster, "v1", "orders");
        let flags = ["--from", survivor, "--expected-epoch", shown["epoch"].as_str().unwrap()];
        let recover = [&["partition", "recover", "orders/0"][..], &flags].concat();
        shown["loss_generation"] == 1 || cluster.palisade(&VOTERS, &recover).code == 0
    });
    assert_eq!(append_one(&nodes, "orders", "anew"), 1);
    let directory = cluster.directory(&holder);
    let kept = |cluster: &Cluster| {
        cluster.palisade(&[], &["log", "kept", directory.to_str().unwrap()]).json["kept"].clone()
    };
    assert_eq!(kept(&cluster), json!([]));

    cluster.start_all();
    cluster.until_serving();
    change(&cluster, &VOTERS, &["partition", "replicas", "orders/0", "--nodes", "n1,n2,n3"]);
    cluster.until("it has kept a file", || kept(&cluster)[0].is_object());

    let file = &kept(&cluster)[0];
    assert_eq!((&file["partition"], &file["start"]), (&json!("orders/0"), &json!(1)));
    let path = file["path"].as_str().unwrap();
    assert_eq!(palisade(&["log", "kept", path], b"").stdout, b"given up\n");
    let lines = String::from_utf8(palisade(&["log", "kept", path, "--json"], b"").stdout).unwrap();
    let last: Value = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
    assert_eq!(last["offset"], 1, "{last}");
}

#[test]
fn invalid_path_is_an_error_not_an_empty_list() {
    let scratch = scratch();
    let code = |name: &str, content: Option<&str>| {
        let path = scratch.path().join(name);
        content.inspect(|content| std::fs::write(&path, content).unwrap());
        palisade(&["log", "kept", path.to_str().unwrap()], b"").status.code()
    };

    assert_eq!(code("", None), Some(1), "no data directory");
    assert_eq!(code("notes.txt", Some("text")), Some(2));
    assert_eq!(code("orders.0.5.0badcafe.records", None), Some(1), "missing");
    assert_eq!(code("orders.0.5.0badcafe.records", Some("text")), Some(1), "damaged");
}
