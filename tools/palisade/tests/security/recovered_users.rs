//! A restored snapshot gives no access back that was taken away after it was saved.

use super::secured::{As, MEMBER, Secured};

/// Saves a snapshot, takes access away while `n2` is down, and restores the snapshot.
fn restored_after_changes() -> Secured {
    let mut secured = Secured::formed(1, 2);
    for user in ["kept", "deleted", "demoted", "renewed"] {
        secured.add_user(user, "--status");
    }
    secured.done(MEMBER, "snapshot save saved", "");
    secured.cluster.kill("n2");
    for change in
        ["delete deleted", "set-rights demoted", "new-token renewed --save-token new.token"]
    {
        secured.done(MEMBER, &format!("user {change}"), "");
    }
    secured.cluster.until("n1 has the changes", || status_for(&secured, "n1", "new") == 200);

    secured.cluster.kill("v1");
    let directory = secured.cluster.directory("v1");
    std::fs::remove_dir_all(&directory).unwrap();
    let address = secured.cluster.address("v1");
    let target = format!("--data-dir {} --name v1 --listen {address}", directory.display());
    let (code, output) =
        secured.run(As::Plaintext, "v1", &format!("snapshot restore saved {target}"), "");
    assert_eq!(code, 0, "{output}");
    secured.cluster.start("v1");
    secured.until_ready("v1", "admin");
    secured
}

fn status_for(secured: &Secured, member: &str, user: &str) -> u16 {
    secured.http(member, "GET /metrics", Some(&secured.token(user)))
}

fn assert_changes_hold(secured: &Secured, member: &str) {
    secured.cluster.until("the new token is valid", || status_for(secured, member, "new") == 200);
    let statuses = ["deleted", "demoted", "renewed"].map(|user| status_for(secured, member, user));
    assert_eq!(statuses, [401, 403, 401], "{member}");
}

#[test]
fn voters_take_the_newest_users_once_every_node_is_heard() {
    let mut secured = restored_after_changes();
    assert_changes_hold(&secured, "n1");
    assert_eq!(status_for(&secured, "v1", "deleted"), 401);

    secured.cluster.start("n2");

    for member in ["v1", "n1", "n2"] {
        assert_changes_hold(&secured, member);
        assert_eq!(status_for(&secured, member, "kept"), 200);
    }
    secured.add_user("later", "--status");
}

#[test]
fn operator_confirms_the_users_if_a_node_is_lost() {
    let secured = restored_after_changes();
    let doctor = || secured.run(MEMBER, "v1", "doctor --json", "").1;
    secured.cluster.until("only n2 is awaited", || doctor().contains("not been heard: n2"));
    for (who, command) in [(As::Token("kept"), "status"), (MEMBER, "user delete kept")] {
        let (code, output) = secured.run(who, "v1", command, "");
        assert!(code == 3 && output.contains("user confirm"), "{command}: {code} {output}");
    }

    secured.done(MEMBER, "user confirm --without kept", "");

    assert_changes_hold(&secured, "v1");
    secured.cluster.until("n1 follows again", || status_for(&secured, "n1", "kept") == 401);
    assert!(!doctor().contains("users_paused"));
}
