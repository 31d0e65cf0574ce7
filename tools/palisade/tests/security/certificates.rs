//! Certificates that are replaced, damaged or refused while a cluster runs.

use std::io::{Read, Write};

use palisade_process::certificates::Holder;

use super::pki::Pki;
use super::secured::{As, MEMBER, Secured};
use crate::harness::Cluster;

#[test]
fn cluster_changes_its_authority_without_a_restart() {
    let secured = Secured::formed(1, 2);
    let next = Pki::new();
    secured.add_user("old", "--status");
    let read = |pki: &Pki, file: &str| std::fs::read_to_string(pki.path(file)).unwrap();
    let write = |file: &str, text: &str| std::fs::write(secured.pki.path(file), text).unwrap();
    let renew = |holder| {
        let (Holder::Member(name, _) | Holder::User(name)) = holder;
        next.issue(holder);
        ["pem", "key"]
            .map(|it| format!("{name}.{it}"))
            .iter()
            .for_each(|it| write(it, &read(&next, it)));
    };
    let names = secured.cluster.names();
    let everywhere = |who, works: bool| {
        for name in &names {
            secured.cluster.until("the files are reloaded", || {
                (secured.run(who, name, "node list", "").0 == 0) == works
            });
        }
    };

    write("n1.pem", "half written");
    secured.cluster.until("n1 warns", || secured.cluster.output("n1").contains("keeping the old"));
    everywhere(As::Certificate("old"), true);
    write("ca.pem", &(read(&secured.pki, "ca.pem") + &read(&next, "ca.pem")));
    names.iter().for_each(|name| renew(Holder::Member(name, &[])));
    everywhere(MEMBER, true);
    write("ca.pem", &read(&next, "ca.pem"));

    everywhere(As::Certificate("old"), false);
    everywhere(MEMBER, true);
    secured.done(MEMBER, "stream create s --replicas 2", "");
    secured.done(MEMBER, "produce s", "replicated over new connections\n");
}

#[test]
fn metrics_and_doctor_show_the_certificate_of_every_voter_and_node() {
    let secured = Secured::formed(3, 1);
    secured.add_user("watcher", "--status");
    let token = secured.token("watcher");
    let voters = ["v1", "v2", "v3"].map(|name| secured.admin(name)).join(",");
    let doctor = || secured.run(MEMBER, "v1", &format!("doctor --admin {voters}"), "").1;

    for name in ["v3", "n1"] {
        let left_s = secured.metric(name, "certificate_valid_seconds", &token);
        assert_eq!(left_s.div_ceil(3600), 24);
        let path = secured.pki.path(&format!("{name}.pem"));
        let intact = std::fs::read(&path).unwrap();
        let finding = format!("{name} cannot load its");
        for (content, is_usable) in [(&b"damaged"[..], false), (&intact, true)] {
            std::fs::write(&path, content).unwrap();
            secured.cluster.until("the files are read again", || {
                secured.metric(name, "certificate_files_usable", &token) == u64::from(is_usable)
                    && doctor().contains(&finding) != is_usable
            });
        }
    }

    let expiring = || doctor().matches("certificate_expires").count();
    let overdue =
        || ["v3", "n1"].map(|it| secured.metric(it, "certificate_renewal_overdue", &token));
    assert_eq!((expiring(), overdue()), (0, [0, 0]));
    secured.cluster.names().iter().for_each(|name| secured.issue_expiring(name));
    secured.cluster.until("all four are reported", || (expiring(), overdue()) == (4, [1, 1]));
}

#[test]
fn voter_that_only_its_old_connections_keep_in_the_cluster_is_reported() {
    let mut secured = Secured::around(Cluster::new(3, 0));
    let other = Pki::new();
    // Only v3 also trusts the other authority, so it accepts its own certificate from there.
    let both = [&secured.pki, &other].map(|pki| std::fs::read(pki.path("ca.pem")).unwrap());
    std::fs::write(other.path("both.pem"), both.concat()).unwrap();
    secured.cluster.add_flag("v3", "--tls-ca", &other.path("both.pem"));
    let secured = secured.started();
    let install = |pki: &Pki| {
        pki.issue(Holder::Member("v3", &[]));
        for file in ["v3.pem", "v3.key"] {
            let content = std::fs::read(pki.path(file)).unwrap();
            std::fs::write(secured.pki.path(file), content).unwrap();
        }
    };
    let is_reported = || {
        let output = secured.run(MEMBER, "v1", "doctor", "").1;
        output.contains("voter v1 cannot open a new connection to v3")
    };
    secured.until_done(MEMBER, "v1", "can-stop v2");

    install(&other);
    secured.cluster.until("doctor reports it", is_reported);

    install(&secured.pki);
    secured.cluster.until("the finding ends", || !is_reported());
}

/// In TLS 1.3, a client learns only at its first read that its certificate was refused. This one
/// writes to the socket after the alert has arrived, which resets a connection that was closed.
#[test]
fn client_that_writes_before_it_reads_learns_why_its_certificate_was_refused() {
    let secured = Secured::formed(1, 1);
    let ports = ["v1", "n1"].map(|name| [secured.cluster.address(name), secured.admin(name)]);

    for address in ports.as_flattened() {
        for (stem, alert) in [("v1-foreign", "UnknownCA"), ("v1-expired", "CertificateExpired")] {
            let mut stream = secured.pki.connect(address, Some(stem));
            stream.flush().unwrap();
            stream.sock.peek(&mut [0]).unwrap();

            let written = (0..20).try_for_each(|_| stream.sock.write_all(b"request"));
            let error = written.and_then(|()| stream.read(&mut [0])).unwrap_err();

            assert!(error.to_string().contains(alert), "{address}, {stem}: {error}");
        }
    }
}
