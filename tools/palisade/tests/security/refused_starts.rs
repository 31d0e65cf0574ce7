//! Settings with which a member must not start: open ports, and names that are not plain text.

use palisade_process::certificates::Holder;

use super::pki::Pki;
use super::secured::output_of;
use crate::harness::{Network, program};

const VOTER: &str = "sidecar run --data-dir data --join";
const NODE: &str = "node run --data-dir data --advertise n1 --voter-listen 127.0.0.1:0";
const ON_LOOPBACK: &str = "--listen 127.0.0.1:0 --admin-listen 127.0.0.1:0";

/// Runs a member that must end with a usage error, and must not have made its directory.
fn assert_refused(pki: &Pki, arguments: &str, reason: &str) {
    let mut command = program();
    command.args(arguments.split(' ')).current_dir(pki.path(""));

    let (code, output) = output_of(&mut command, "");

    assert!(code == 2 && output.contains(reason), "{arguments}: {code} {output}");
    assert!(!output.contains('\u{1b}'), "{output:?}");
    assert!(!std::fs::exists(pki.path("data")).unwrap(), "{arguments}");
}

#[test]
fn port_off_loopback_needs_credentials_or_consent() {
    let network = Network::new();
    if !network.can_cut_or_skips("ports off loopback") {
        return;
    }
    let pki = Pki::new();
    pki.issue(Holder::Member("m", &[]));
    let open = format!("{}:7000", network.own_host());
    let voter = format!("{VOTER} --name m");
    let node = format!("{NODE} --name m --voters m=127.0.0.1:1");
    let tls = "--tls-ca ca.pem --tls-cert m.pem --tls-key m.key";
    std::fs::write(pki.path("open.toml"), format!("listen = {open:?}")).unwrap();

    for member in [&voter, &node] {
        for flags in [
            format!("--listen {open} --admin-listen 127.0.0.1:0"),
            format!("--listen 127.0.0.1:0 --admin-listen {open}"),
            "--config open.toml --admin-listen 127.0.0.1:0".to_owned(),
            format!("--listen {open} --admin-listen 127.0.0.1:0 {tls} --tls-mode accept"),
            format!("--listen {open} --admin-listen 127.0.0.1:0 {tls} --tls-mode prefer"),
        ] {
            assert_refused(&pki, &format!("{member} {flags}"), "--allow-anonymous");
        }
    }
    let inner_voter = format!("{node} {ON_LOOPBACK} --voter-admin-listen {open}");
    assert_refused(&pki, &inner_voter, "--allow-anonymous");
}

#[test]
fn invalid_name_ends_a_member_at_once() {
    let pki = Pki::new();
    let voter = format!("{VOTER} {ON_LOOPBACK}");
    let node = format!("{NODE} {ON_LOOPBACK} --sidecars 127.0.0.1:1");

    for name in ["east\u{1b}[2J\nwest", "a/b", &"x".repeat(64)] {
        assert_refused(&pki, &format!("{voter} --name {name}"), "name");
        assert_refused(&pki, &format!("{node} --name {name}"), "--name");
        let restore = "snapshot restore saved --data-dir data --listen 127.0.0.1:1";
        assert_refused(&pki, &format!("{restore} --name {name}"), "--name");
        for (member, flag) in [(&voter, "--failure-domain"), (&node, "--rack"), (&node, "--host")] {
            assert_refused(&pki, &format!("{member} --name m {flag} {name}"), flag);
        }
    }
}

#[test]
fn variable_withdraws_the_consent_of_the_file() {
    let network = Network::new();
    if !network.can_cut_or_skips("ports off loopback") {
        return;
    }
    let pki = Pki::new();
    let settings = format!("listen = '{}:7000'\nallow-anonymous = true", network.own_host());
    std::fs::write(pki.path("open.toml"), settings).unwrap();
    let mut command = program();
    command.args(format!("{VOTER} --name m --config open.toml").split(' '));
    command.current_dir(pki.path("")).env("PALISADE_ALLOW_ANONYMOUS", "false");

    let (code, output) = output_of(&mut command, "");

    assert!(code == 2 && output.contains("--allow-anonymous"), "{code} {output}");
}
