//! Backups by a user who may only read.

use super::secured::{As, MEMBER, Secured};

#[test]
fn backup_by_a_reader_of_all_streams_updates_the_metric() {
    let secured = Secured::formed(1, 1);
    secured.add_user("saver", "--status --consume orders");
    secured.done(MEMBER, "stream create orders", "");
    secured.done(MEMBER, "produce orders", "tea\n");

    for asked in ["n1", "v1"] {
        let (code, output) = secured.run(As::Token("saver"), asked, "backup create archive", "");

        assert!(code == 0 && !output.contains("metric"), "{output}");
        assert!(secured.metric("v1", "backup_age_seconds", &secured.token("saver")) < 600);
    }
    let other_change = secured.http("v1", "POST /v1/safeguards", Some(&secured.token("saver")));
    assert_eq!(other_change, 403);
}

#[test]
fn reader_backs_up_a_stream_with_transactions() {
    let secured = Secured::formed(1, 1);
    secured.add_user("saver", "--status --consume orders");
    secured.done(MEMBER, "stream create orders", "");
    secured.done(MEMBER, "produce orders --transaction import", "tea\n");

    let (code, output) = secured.run(As::Token("saver"), "n1", "backup create archive", "");

    assert_eq!(code, 0, "{output}");
}
