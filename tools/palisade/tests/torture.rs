//! `palisade torture` passes on a sound cluster, and fails when a rule is broken.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

fn torture(directory: &Path, flags: &[&str]) -> (Option<i32>, Value) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_palisade"));
    let output = command.args(["torture", "--json"]).args(flags).current_dir(directory).output();
    let output = output.unwrap();
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code(), serde_json::from_slice(&output.stdout).unwrap())
}

fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

#[test]
fn sound_cluster_passes_and_leaves_only_its_timeline() {
    let directory = scratch();

    let (code, verdict) =
        torture(directory.path(), &["--runtime=8s", "--seed=3", "--html=t.html", "--backup"]);

    assert_eq!((code, &verdict["passed"]), (Some(0), &true.into()), "{verdict}");
    assert_eq!(["lost", "duplicated", "reordered"].map(|key| verdict[key].as_u64()), [Some(0); 3]);
    assert!(
        ["acknowledged", "faults", "backups"].iter().all(|key| verdict[key].as_u64() > Some(0))
    );
    assert!(verdict["transactions"]["committed"].as_u64() > Some(0), "{verdict}");
    let page = std::fs::read_to_string(directory.path().join("t.html")).unwrap();
    assert!(page.contains("self-elect/1") && page.contains("<title>n"), "{page}");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn secured_cluster_passes_on_a_new_file_system() {
    let directory = scratch();
    std::fs::create_dir_all(directory.path().join("d/lost+found")).unwrap();

    let (code, verdict) = torture(
        directory.path(),
        &["--runtime=4s", "--seed=3", "--tls", "--data-dir=d", "--backup"],
    );

    assert_eq!((code, &verdict["passed"]), (Some(0), &true.into()), "{verdict}");
    assert!(directory.path().join("d/n1/users").exists(), "only a node with TLS stores the users");
}

#[test]
fn acknowledging_before_replication_is_caught() {
    let directory = scratch();

    let (code, verdict) = torture(directory.path(), &["--runtime=0s", "--break-rule"]);

    assert_eq!((code, &verdict["passed"]), (Some(1), &false.into()), "{verdict}");
    assert!(verdict["lost"].as_u64() > Some(0), "{verdict}");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1, "the evidence stays");
}

#[test]
fn directory_with_files_is_refused_and_untouched() {
    let directory = scratch();
    std::fs::write(directory.path().join("mine"), "data").unwrap();

    let (code, _) = torture(directory.path(), &["--data-dir", "."]);

    assert_eq!(code, Some(3));
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
}
