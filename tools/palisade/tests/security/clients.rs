//! Clients of the admin API and of the data port, with and without the credentials they need.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use palisade_process::certificates::Holder;
use palisade_sidecar::client::{ClientError, DataError};
use palisade_sidecar::security::Token;

use super::pki::Pki;
use super::secured::{As, MEMBER, Secured, output_of};

/// Clients that prove no identity, with a part of the message that each gets.
fn strangers(secured: &Secured, user: &str) -> [(As<'static>, &'static str); 6] {
    secured.pki.issue(Holder::User("unknown"));
    let forged = Token::generate(user).unwrap();
    std::fs::write(secured.pki.path("forged.token"), forged.expose()).unwrap();
    for (from, to) in [("expired", "old"), ("foreign", "alien")] {
        for extension in ["pem", "key"] {
            let path = |stem: &str| secured.pki.path(&format!("{stem}.{extension}"));
            std::fs::copy(path(&format!("{user}-{from}")), path(to)).unwrap();
        }
    }
    [
        (As::Plaintext, "requires TLS"),
        (As::Anonymous, "requires a token"),
        (As::Token("forged"), "not valid"),
        (As::Certificate("unknown"), "no such user"),
        (As::Certificate("old"), "CertificateExpired"),
        (As::Certificate("alien"), "UnknownCA"),
    ]
}

#[test]
fn admin_api_refuses_strangers_and_too_few_rights_and_logs_who_made_a_change() {
    let secured = Secured::formed(1, 1);
    secured.add_user("root", "--administer");
    secured.add_user("watcher", "--status");
    secured.add_user("app", "--produce * --consume *");
    secured.done(As::Token("root"), "stream create kept", "");
    let state =
        || ["stream list --json", "user list --json"].map(|it| secured.done(MEMBER, it, ""));
    let before = state();
    let strangers = strangers(&secured, "root");
    let too_few = [(As::Token("watcher"), "may not"), (As::Certificate("app"), "may not")];

    for asked in ["v1", "n1"] {
        for (who, reason) in strangers.into_iter().chain(too_few) {
            for command in ["stream delete kept", "user create thief --administer", "user list"] {
                let (code, output) = secured.run(who, asked, command, "");
                assert!(
                    [1, 3].contains(&code) && output.contains(reason),
                    "{who:?} {command}: {code} {output}"
                );
            }
        }
        let [watcher, app] = ["watcher", "app"].map(|user| secured.token(user));
        let statuses =
            |request| [None, Some(&app), Some(&watcher)].map(|it| secured.http(asked, request, it));
        for request in ["GET /", "GET /metrics", "GET /v1/status", "GET /v1/streams"] {
            assert_eq!(statuses(request), [401, 403, 200], "{request}");
        }
        for request in ["GET /v1/snapshot", "HEAD /v1/users", "POST /v1/drill?for_ms=9000"] {
            assert_eq!(statuses(request), [401, 403, 403], "{request}");
        }
    }

    for who in [As::Plaintext, As::Anonymous] {
        assert!(secured.run(who, "v1", "status", "").1.contains("--token-file"), "{who:?}");
    }
    let other = Pki::new();
    let foreign = format!("status --tls-ca {}", other.path("ca.pem"));
    assert!(secured.run(As::Plaintext, "v1", &foreign, "").1.contains("is --tls-ca the authority"));
    let ambiguous = "stream delete kept --token-file root.token";
    assert_eq!(secured.run(As::Certificate("app"), "v1", ambiguous, "").0, 2);
    assert_eq!(secured.run(As::Token("app"), "v1", "group list", "").0, 3);
    assert_eq!(state(), before);
    assert_eq!(secured.run(As::Certificate("root"), "n1", "stream create second", "").0, 0);
    let has_logged = |name: &str, parts: [&str; 3]| {
        secured.cluster.output(name).lines().any(|line| parts.iter().all(|it| line.contains(it)))
    };
    assert!(has_logged("v1", ["user root", r#""name":"kept""#, "status=200"]));
    assert!(has_logged("v1", ["user watcher", "thief", "status=403"]));
    assert!(has_logged("n1", ["user root", "second", "status=200"]));
    assert!(has_logged("v1", ["user watcher", " from=", "status=403"]));
}

#[test]
fn data_port_refuses_strangers_and_too_few_rights() {
    let secured = Secured::formed(1, 1);
    secured.add_user("both", "--produce orders --consume orders");
    secured.add_user("writer", "--produce orders*");
    secured.add_user("reader", "--consume orders,orders-j*");
    secured.add_user("near", "--produce orders.*,order --consume orders.*,order");
    secured.done(MEMBER, "stream create orders", "");
    secured.done(MEMBER, "stream create orders-jobs --kind queue", "");
    let nodes = format!("--nodes {} --deadline 2s", secured.cluster.address("n1"));
    let large = "x".repeat(700_000) + "\n";
    secured.done(As::Token("writer"), "produce orders", &large);
    secured.done(As::Certificate("writer"), "produce orders-jobs", "job\n");
    let refuses = |who, command: &str, reason: &str| {
        let (code, output) = secured.run(who, "n1", &format!("{command} {nodes}"), &large);
        assert!(code != 0 && output.contains(reason), "{who:?} {command}: {code} {output:.500}");
    };

    for (who, reason) in
        strangers(&secured, "both").into_iter().chain([(As::Token("near"), "may not")])
    {
        refuses(who, "produce orders", reason);
        refuses(who, "consume orders", reason);
    }
    for command in ["produce orders", "produce orders-jobs"] {
        refuses(As::Token("reader"), command, "user reader may not produce to orders");
    }
    for command in ["consume orders", "consume orders --group g", "queue receive orders-jobs"] {
        refuses(As::Certificate("writer"), command, "user writer may not consume from orders");
    }

    assert!(!secured.done(MEMBER, "stream list", "").contains("__groups"));
    assert_eq!(
        secured.done(As::Token("reader"), "consume orders --group g", "").matches('x').count(),
        700_000
    );
    assert!(secured.done(As::Token("reader"), "queue receive orders-jobs", "").contains("job"));
    refuses(As::Token("near"), "consume orders.__groups", "may not");
    for command in ["produce orders-jobs", "queue receive orders-jobs"] {
        refuses(As::Token("both"), command, "may not");
    }
    assert!(secured.done(MEMBER, "user list", "").contains("orders,orders-j*"));
}

#[test]
fn open_connection_follows_the_changes_of_its_user() {
    let secured = Secured::formed(1, 1);
    secured.done(MEMBER, "stream create s", "");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let changes = ["set-rights u0 --produce s", "new-token u1 --save-token new.token", "delete u2"];

    for (number, change) in changes.into_iter().enumerate() {
        let user = format!("u{number}");
        secured.add_user(&user, "--consume s");
        let client = secured.client(&user);
        let read = || runtime.block_on(client.read("s", 0, 0, 1, Duration::ZERO));
        read().unwrap();

        secured.done(MEMBER, &format!("user {change}"), "");

        let is_denied = || matches!(read(), Err(ClientError::Data(DataError::Denied { .. })));
        secured.cluster.until(change, is_denied);
    }
    secured.done(As::Token("new"), "consume s", "");
}

#[test]
fn users_are_checked_without_any_voter_and_no_secret_is_printed_or_stored() {
    let mut secured = Secured::around(crate::harness::Cluster::new(1, 1));
    secured.cluster.set_environment("PALISADE_LOG", "debug,openraft=off");
    let mut secured = secured.started();
    secured.add_user("app", "--status --produce s --consume s");
    secured.add_user("gone", "--status");
    secured.done(MEMBER, "stream create s --policy serve-settled", "");
    secured.done(As::Token("app"), "produce s", "before\n");
    let [app, gone] = ["app", "gone"].map(|it| secured.token(it));
    let stored = secured.cluster.directory("n1").join("users");
    secured.done(MEMBER, "user delete gone", "");
    let has_gone = || std::fs::read(&stored).unwrap().windows(4).any(|it| it == b"gone");
    secured.cluster.until("the deletion is stored", || !has_gone());
    let shown =
        ["status --json", "user list --json"].map(|it| secured.done(MEMBER, it, "")).concat();

    secured.cluster.kill("v1");
    let nodes = format!("--nodes {}", secured.cluster.address("n1"));
    assert_eq!(secured.run(As::Token("app"), "n1", &format!("produce s {nodes}"), "after\n").0, 0);
    secured.cluster.kill("n1");
    secured.cluster.start("n1");

    secured
        .cluster
        .until("n1 knows the user", || secured.http("n1", "GET /v1/node", Some(&app)) == 200);
    assert_eq!(secured.http("n1", "GET /v1/node", Some(&gone)), 401);
    secured.cluster.start("v1");
    secured.until_done(As::Token("app"), "v1", "consume s");
    assert!(secured.done(As::Token("app"), "consume s", "").starts_with("before\nafter\n"));
    for file in [stored, secured.cluster.directory("v1").join("log.redb")] {
        assert_eq!(std::fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    }
    let mut help = std::process::Command::new(env!("CARGO_BIN_EXE_palisade"));
    let help =
        output_of(help.args(["status", "--help"]).env("PALISADE_TOKEN_FILE", app.expose()), "");
    let secret = app.expose().rsplit('.').next().unwrap();
    let key = std::fs::read_to_string(secured.pki.path("n1.key")).unwrap();
    for text in [shown, help.1, secured.cluster.output("v1"), secured.cluster.output("n1")] {
        assert!(
            ![secret, key.lines().nth(1).unwrap(), "stored_key"].iter().any(|it| text.contains(it))
        );
    }
    let mut grep = std::process::Command::new("grep");
    grep.args(["-rqF", secret]).args(["v1", "n1"].map(|name| secured.cluster.directory(name)));
    assert_eq!(grep.status().unwrap().code(), Some(1));
}

/// Each job replaces the token of the worker that runs it.
#[test]
fn worker_reads_its_token_file_again() {
    let secured = Secured::formed(1, 1);
    secured.add_user("root", "--administer");
    secured.add_user("app", "--consume jobs");
    secured.done(MEMBER, "stream create jobs --kind queue --visibility 1h", "");
    secured.done(MEMBER, "produce jobs", "a\nb\n");
    let script = r#""$0" user new-token app --save-token next --token-file root.token &&
        while "$0" queue show jobs --token-file app.token; do :; done && mv next app.token"#;
    let palisade = env!("CARGO_BIN_EXE_palisade");
    let mut worker = std::process::Command::new(palisade);
    worker.args("queue work jobs --max 2 --token-file app.token -- sh -c".split(' '));
    worker.args([script, palisade]).current_dir(secured.pki.path(""));
    worker.env("PALISADE_ADMIN", secured.admin("v1")).env("PALISADE_TLS_CA", "ca.pem");
    worker.env("PALISADE_NODES", secured.cluster.address("n1"));

    let (code, output) = output_of(&mut worker, "");

    assert!(code == 0 && output.contains("2 acknowledged"), "{code}: {output}");
}

#[test]
fn command_of_a_worker_does_not_get_its_token() {
    let secured = Secured::formed(1, 1);
    secured.add_user("app", "--consume jobs");
    secured.done(MEMBER, "stream create jobs --kind queue", "");
    secured.done(MEMBER, "produce jobs", "a\n");
    let token = secured.token("app");
    let mut worker = std::process::Command::new(env!("CARGO_BIN_EXE_palisade"));
    worker.args("queue work jobs --max 1 -- /usr/bin/env".split(' ')).env_clear();
    worker.env("PALISADE_NODES", secured.cluster.address("n1"));
    worker.env("PALISADE_TLS_CA", secured.pki.path("ca.pem")).env("PALISADE_TOKEN", token.expose());

    let (code, output) = output_of(&mut worker, "");

    assert!(code == 0 && output.contains("PALISADE_NODES="), "{code}: {output}");
    assert!(!output.contains(token.expose()), "{output}");
}

#[test]
fn transactional_id_belongs_to_its_first_user_until_that_is_deleted() {
    let secured = Secured::formed(1, 1);
    secured.add_user("first", "--produce orders");
    secured.add_user("second", "--produce orders");
    secured.add_user("reader", "--consume orders");
    secured.done(MEMBER, "stream create orders", "");
    let produce = "produce orders --transaction job";

    secured.done(As::Token("first"), produce, "a\n");

    for (user, command, reason) in [
        ("second", produce, "belongs to another user"),
        ("reader", "produce orders --transaction own", "may not use transactions"),
        ("first", "transaction list", "may not read the status"),
    ] {
        let (code, output) = secured.run(As::Token(user), "n1", command, "b\n");
        assert!(code == 3 && output.contains(reason), "{user} {command}: {code} {output}");
    }
    secured.done(MEMBER, produce, "c\n");
    secured.done(As::Token("first"), produce, "d\n");
    assert_eq!(secured.done(As::Token("reader"), "consume orders", ""), "a\nc\nd\n");

    secured.done(MEMBER, "user delete first", "");

    let takes_over = || secured.run(As::Token("second"), "n1", produce, "e\n").0 == 0;
    secured.cluster.until("the id is free", takes_over);
    secured.add_user("third", "--produce orders");
    assert_eq!(secured.run(As::Token("third"), "n1", produce, "f\n").0, 3);
}

#[test]
fn transactional_id_from_before_tls_goes_to_its_first_user_and_can_be_handed_over() {
    let mut cluster = crate::harness::Cluster::formed(1, 1);
    let produce = "produce orders --transaction job";
    crate::backups::run(&cluster, "stream create orders", "");
    crate::backups::run(&cluster, produce, "a\n");
    cluster.kill("n1");
    cluster.kill("v1");
    let secured = Secured::around(cluster).started();
    secured.add_user("first", "--produce orders");
    secured.add_user("second", "--produce orders");
    let code_of = |user, command| secured.run(As::Token(user), "n1", command, "b\n").0;

    secured.until_done(As::Token("first"), "n1", produce);

    assert_eq!(code_of("second", produce), 3);
    assert_eq!(code_of("second", "transaction assign job --to second"), 3);
    for refused in ["transaction assign job --to nobody", "transaction assign other --to second"] {
        assert_eq!(secured.run(MEMBER, "v1", refused, "").0, 3, "{refused}");
    }
    secured.done(MEMBER, "transaction assign job --to second", "");
    assert_eq!([code_of("first", produce), code_of("second", produce)], [3, 0]);
    secured.done(MEMBER, "produce orders --transaction own", "");
    assert_eq!(code_of("first", "produce orders --transaction own"), 3);
}
