//! Every command that keeps data refuses a disk whose syncs do not flush, unless a flag accepts it.

use palisade_test_host::mounted::{EXT4, FileSystem, Mounted};

use super::palisade;

fn without_barriers() -> Option<Mounted> {
    let kind = FileSystem { options: "nobarrier", bytes: 512 << 20, ..EXT4 };
    Mounted::make(kind, env!("CARGO_TARGET_TMPDIR"))
}

fn check_refused(command: &str, directory: &str) {
    let arguments = Vec::from_iter(command.split(' ').map(|word| word.replace("DIR", directory)));

    let output = palisade(&Vec::from_iter(arguments.iter().map(String::as_str)), b"");

    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{command}: {output:?}");
    assert!(printed.contains("`nobarrier`"), "{command}: {printed}");
    assert!(printed.contains("--allow-unflushed-syncs"), "{command}: {printed}");
}

#[test]
fn disk_without_barriers_is_refused_and_stays_unchanged() {
    let Some(mounted) = without_barriers() else { return };
    let path = mounted.path().join("data");
    let directory = path.to_str().unwrap();

    for command in [
        "log append DIR s/0",
        "node run --name n1 --data-dir DIR --sidecars 127.0.0.1:1 --listen 127.0.0.1:0 \
         --admin-listen 127.0.0.1:0",
        "sidecar run --name v1 --data-dir DIR --join --listen 127.0.0.1:0 \
         --admin-listen 127.0.0.1:0",
        "backup create DIR --admin 127.0.0.1:1 --deadline 1s",
        "backup prune file://DIR --keep 1",
        "snapshot save DIR --admin 127.0.0.1:1",
        "snapshot restore saved --data-dir DIR --name v1 --listen 127.0.0.1:1",
        "recover apply --data-dir DIR --plan 1",
    ] {
        check_refused(command, directory);
    }

    assert!(!path.exists());
}

#[test]
fn log_commands_accept_a_disk_without_barriers_by_flag() {
    let Some(mounted) = without_barriers() else { return };
    let path = mounted.path().join("data");
    let directory = path.to_str().unwrap();
    let run = |arguments: &[&str]| {
        let output = palisade(&[arguments, &["--allow-unflushed-syncs"]].concat(), b"line\n");
        assert!(output.status.success(), "{output:?}");
    };

    run(&["log", "append", directory, "s/0"]);

    check_refused("log repair DIR", directory);
    check_refused("log delete DIR s/0", directory);
    assert_eq!(super::read(&path, &[]).stdout, b"line\n");
    run(&["log", "repair", directory]);
    run(&["log", "delete", directory, "s/0"]);
}
