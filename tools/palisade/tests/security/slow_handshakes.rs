//! Members whose TLS handshakes take longer than a connection attempt, as under overload.

use std::time::Duration;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

use super::secured::Secured;
use crate::harness::Cluster;

/// With the tests' timings, a voter gives up an attempt after 300 ms.
const DELAY: Duration = Duration::from_millis(600);

/// Forwards each connection to `voter`, but only after [`DELAY`].
async fn forward_late(listener: TcpListener, voter: String) {
    loop {
        let (mut near, _) = listener.accept().await.unwrap();
        let voter = voter.clone();
        // An error closes the connection, which the members notice themselves.
        tokio::spawn(async move {
            tokio::time::sleep(DELAY).await;
            let mut far = TcpStream::connect(voter).await?;
            near.set_nodelay(true).and(far.set_nodelay(true))?;
            copy_bidirectional(&mut near, &mut far).await
        });
    }
}

#[test]
fn voters_form_a_cluster_although_every_first_attempt_times_out() {
    let mut cluster = Cluster::new(3, 0);
    let runtime = Runtime::new().unwrap();
    let proxy = |name: String| {
        let listener =
            runtime.block_on(TcpListener::bind((cluster.network.own_host(), 0))).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        runtime.spawn(forward_late(listener, cluster.address(&name)));
        (name, address)
    };
    let peers: Vec<_> = cluster.names().into_iter().map(proxy).collect();
    cluster.set_peers(&peers);

    let secured = Secured::around(cluster).started();

    for (name, _) in &peers {
        secured.until_ready(name, "voter");
    }
}
