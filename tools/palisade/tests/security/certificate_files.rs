//! `palisade cert`, and the certificate files that a process accepts or refuses at its start.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::Command;

use palisade_process::certificate_details::CertificateDetails;
use palisade_process::certificates::Holder;
use palisade_sidecar::security::{PeerIdentity, Tls, TlsFiles, TlsMode};

use super::pki::Pki;
use super::secured::output_of;

fn palisade(pki: &Pki, arguments: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_palisade"));
    output_of(command.args(arguments.split(' ')).current_dir(pki.path("")), "")
}

#[test]
fn cert_keeps_keys_private_and_replaces_nothing_by_accident() {
    let pki = Pki::new();
    let files = || {
        ["ca.key", "ca.pem", "n1.key"]
            .map(|it| std::fs::read(pki.path(&format!("d/{it}"))).unwrap())
    };
    assert_eq!(palisade(&pki, "cert issue --dir d --member n1").0, 1);
    assert_eq!(palisade(&pki, "cert init --dir d").0, 0);
    assert_eq!(palisade(&pki, "cert issue --dir d --member n1").0, 0);
    let before = files();

    for (arguments, code) in [
        ("init", 3),
        ("issue --member n1", 3),
        ("issue --user ca --renew", 2),
        ("issue --user n1 --renew", 2),
        ("issue --user typo --renew", 2),
        ("issue --user ../u", 2),
        ("issue --member n2 --host n2:7410", 2),
        ("issue --member n2 --valid-for 9000y", 2),
    ] {
        assert_eq!(palisade(&pki, &format!("cert {arguments} --dir d")).0, code, "{arguments}");
    }

    assert_eq!(files(), before);
    for key in ["d/ca.key", "d/n1.key"] {
        assert_eq!(std::fs::metadata(pki.path(key)).unwrap().permissions().mode() & 0o777, 0o600);
    }
}

/// Loads the certificate `d/n1.pem`, which must be from an authority in the file `authorities`.
fn load_member(pki: &Pki, authorities: &str) -> Tls {
    let files = TlsFiles::new(pki.path(authorities));
    let files = files.with_certificate(pki.path("d/n1.pem"), pki.path("d/n1.key"));
    Tls::load(files, TlsMode::Require).unwrap()
}

#[test]
fn renewal_keeps_the_hosts_unless_it_names_others() {
    let pki = Pki::new();
    let hosts = |flags: &str| {
        let (code, output) = palisade(&pki, &format!("cert issue --dir d --member n1 {flags}"));
        assert_eq!(code, 0, "{output}");
        let pem = std::fs::read(pki.path("d/n1.pem")).unwrap();
        CertificateDetails::all_in(&pem).next().unwrap().hosts
    };
    assert_eq!(palisade(&pki, "cert init --dir d").0, 0);

    assert_eq!(hosts("--host n1.example,10.0.0.1,fd00::1"), ["n1.example", "10.0.0.1", "fd00::1"]);
    assert_eq!(hosts("--renew"), ["n1.example", "10.0.0.1", "fd00::1"]);
    assert_eq!(hosts("--renew --host other.example"), ["other.example"]);
    std::fs::write(pki.path("d/n1.pem"), "damaged").unwrap();
    assert_eq!(palisade(&pki, "cert issue --dir d --member n1 --renew").0, 2);
    assert_eq!(hosts("--renew --host n1.example"), ["n1.example"]);
}

#[test]
fn renewal_keeps_the_owner_group_and_mode_of_the_files() {
    let pki = Pki::new();
    for arguments in ["init --dir d", "issue --dir d --member n1"] {
        assert_eq!(palisade(&pki, &format!("cert {arguments}")).0, 0);
    }
    let files = ["d/n1.key", "d/n1.pem"].map(|it| pki.path(it));
    for (file, mode) in files.iter().zip([0o640, 0o440]) {
        std::fs::set_permissions(file, Permissions::from_mode(mode)).unwrap();
        if rustix::process::geteuid().is_root() {
            std::os::unix::fs::chown(file, Some(65_534), Some(65_533)).unwrap();
        } else {
            palisade_test_host::skipped("a change of a file's owner needs root");
        }
    }
    let access = || {
        let metadata = files.each_ref().map(|it| std::fs::metadata(it).unwrap());
        metadata.map(|it| (it.uid(), it.gid(), it.mode()))
    };
    let before = access();
    let old_key = std::fs::read(&files[0]).unwrap();

    assert_eq!(palisade(&pki, "cert issue --dir d --member n1 --renew").0, 0);

    assert_eq!(access(), before);
    assert_ne!(std::fs::read(&files[0]).unwrap(), old_key);
}

#[test]
fn renewal_that_would_take_away_access_replaces_neither_file() {
    let pki = Pki::new();
    let without_chown = |program: &str, arguments: &str| {
        let mut command = Command::new("setpriv");
        command.args(["--inh-caps=-chown", "--bounding-set=-chown", program]);
        command.args(arguments.split(' ')).current_dir(pki.path("")).output()
    };
    let can_drop_chown = without_chown("true", "").is_ok_and(|it| it.status.success());
    if !rustix::process::geteuid().is_root() || !can_drop_chown {
        return palisade_test_host::skipped("a renewal without CAP_CHOWN needs root and setpriv");
    }
    for arguments in ["init --dir d", "issue --dir d --member n1"] {
        assert_eq!(palisade(&pki, &format!("cert {arguments}")).0, 0);
    }
    let files = ["d/n1.key", "d/n1.pem"].map(|it| pki.path(it));
    let contents = || files.each_ref().map(|it| std::fs::read(it).unwrap());
    let renew = "cert issue --dir d --member n1 --renew";

    // Each case gives the certificate an owner and a mode. Its group is always a foreign one.
    for (owner, mode, code) in [(65_534, 0o644, 1), (0, 0o640, 1), (0, 0o644, 0)] {
        std::os::unix::fs::chown(&files[1], Some(owner), Some(65_533)).unwrap();
        std::fs::set_permissions(&files[1], Permissions::from_mode(mode)).unwrap();
        let before = contents();

        let output = without_chown(env!("CARGO_BIN_EXE_palisade"), renew).unwrap();

        assert_eq!(output.status.code(), Some(code), "{owner} {mode:o}: {output:?}");
        assert_eq!(contents() == before, code == 1, "{owner} {mode:o}");
        assert_eq!(std::fs::read_dir(pki.path("d")).unwrap().count(), 4);
    }
}

#[test]
fn missing_file_of_an_existing_authority_does_not_suggest_a_new_authority() {
    let pki = Pki::new();
    let issue = "cert issue --dir d --member n1";
    assert!(palisade(&pki, issue).1.contains("cert init"));
    assert_eq!(palisade(&pki, "cert init --dir d").0, 0);
    assert_eq!(palisade(&pki, issue).0, 0);

    for file in ["d/ca.key", "d/ca.pem"] {
        std::fs::rename(pki.path(file), pki.path("vault")).unwrap();
        let (code, output) = palisade(&pki, &format!("{issue} --renew"));
        std::fs::rename(pki.path("vault"), pki.path(file)).unwrap();

        assert!(code == 1 && output.contains(&format!("{file} is missing; copy it")), "{output}");
        assert!(!output.contains("cert init"), "{output}");
    }
}

#[test]
fn cert_signs_only_as_the_authority_that_its_key_belongs_to() {
    let pki = Pki::new();
    for arguments in ["init --dir d", "init --dir e", "issue --dir d --member n1"] {
        assert_eq!(palisade(&pki, &format!("cert {arguments}")).0, 0);
    }
    let read = |file| std::fs::read(pki.path(file)).unwrap();
    let before = read("d/n1.pem");
    let renew = "cert issue --dir d --member n1 --renew";
    std::fs::write(pki.path("d/ca.key"), read("e/ca.key")).unwrap();

    let (code, output) = palisade(&pki, renew);
    assert!(code == 1 && output.contains("d/ca.key: the authority's key belongs to"), "{output}");
    assert_eq!(read("d/n1.pem"), before);

    std::fs::write(pki.path("d/ca.pem"), [read("d/ca.pem"), read("e/ca.pem")].concat()).unwrap();
    assert_eq!(palisade(&pki, renew).0, 0);
    assert_eq!(load_member(&pki, "e/ca.pem").identity(), PeerIdentity::Member("n1".to_owned()));
}

#[test]
fn authority_that_is_appended_to_a_file_is_used_or_reported() {
    let pki = Pki::new();
    for arguments in ["init --dir d", "issue --dir d --member n1"] {
        assert_eq!(palisade(&pki, &format!("cert {arguments}")).0, 0);
    }
    let [old, new] =
        ["ca.pem", "d/ca.pem"].map(|it| std::fs::read_to_string(pki.path(it)).unwrap());
    let load = |content: &[u8]| {
        std::fs::write(pki.path("d/ca.pem"), content).unwrap();
        Tls::load(TlsFiles::new(pki.path("d/ca.pem")), TlsMode::Require)
    };
    let utf16: Vec<u8> = new.encode_utf16().flat_map(u16::to_le_bytes).collect();

    assert!(load(format!("{}{new}", old.trim_end()).as_bytes()).is_err());
    assert!(load(&[old.as_bytes(), &utf16].concat()).is_err());
    load(format!("{old}\u{feff}{}", new.replace('\n', "\r\n")).as_bytes()).unwrap();
    assert_eq!(palisade(&pki, "cert issue --dir d --member n1 --renew").0, 0);
    load_member(&pki, "d/ca.pem");
}

#[test]
fn certificate_is_valid_no_longer_than_its_own_authority() {
    let pki = Pki::new();
    for arguments in ["init --dir d --valid-for 2d", "init --dir e --valid-for 1d"] {
        assert_eq!(palisade(&pki, &format!("cert {arguments}")).0, 0);
    }
    let (code, output) = palisade(&pki, "cert issue --dir d --member n1");
    assert!(code == 0 && output.contains("the authority is valid only until"), "{output}");
    let both = ["d/ca.pem", "e/ca.pem"].map(|it| std::fs::read(pki.path(it)).unwrap());
    std::fs::write(pki.path("both.pem"), both.concat()).unwrap();

    let left = load_member(&pki, "both.pem").valid_for().unwrap();

    assert_eq!(left.as_secs().div_ceil(3600), 48);
}

#[test]
fn member_does_not_start_with_a_certificate_that_its_peers_would_refuse() {
    let pki = Pki::new();
    [Holder::Member("v1", &[]), Holder::Member("v2", &[]), Holder::User("u")]
        .into_iter()
        .for_each(|it| pki.issue(it));
    let run =
        "sidecar run --name v1 --data-dir v1 --peers v1=127.0.0.1:0 --admin-listen 127.0.0.1:0";

    for (certificate, key, reason) in [
        ("v1-expired.pem", "v1-expired.key", "expired"),
        ("v1-foreign.pem", "v1-foreign.key", "UnknownIssuer"),
        ("v2.pem", "v2.key", "needs a certificate with CN=v1"),
        ("u.pem", "u.key", "OU=palisade-member"),
        ("v1.pem", "v2.key", "is not the key of v1.pem"),
        ("v1.key", "v1.pem", "has no valid certificate"),
        ("v1.pem", "missing", "cannot read missing"),
        ("/dev/zero", "v1.key", "has more than"),
    ] {
        let (code, output) = palisade(
            &pki,
            &format!("{run} --tls-ca ca.pem --tls-cert {certificate} --tls-key {key}"),
        );

        // A missing file may still be written, so a service manager should try again.
        let expected = if key == "missing" { 1 } else { 2 };
        assert!(code == expected && output.contains(reason), "{certificate}: {code} {output}");
    }
    for flag in ["--tls-mode require", "--tls-ca ca.pem"] {
        assert_eq!(palisade(&pki, &format!("{run} {flag}")).0, 2, "{flag}");
    }
}
