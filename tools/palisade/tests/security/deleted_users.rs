//! A deleted user keeps nothing, neither through its certificate nor through an open connection.

use std::io::{Read, Write};

use palisade_sidecar_metadata::wire::data::{Request, Response, head, split};
use palisade_sidecar_metadata::wire::hello::Hello;

use super::secured::{As, MEMBER, Secured};

fn send(connection: &mut impl Write, frame: &[u8]) {
    let length = u32::try_from(frame.len()).unwrap().to_le_bytes();
    connection.write_all(&[&length[..], frame].concat()).unwrap();
}

fn receive(connection: &mut impl Read) -> Response {
    let mut length = [0; 4];
    connection.read_exact(&mut length).unwrap();
    let mut frame = vec![0; u32::from_le_bytes(length) as usize];
    connection.read_exact(&mut frame).unwrap();
    split(frame.into()).unwrap().1
}

/// Asks for the nodes' addresses, and returns whether they come before two later responses.
fn gets_addresses(connection: &mut (impl Read + Write)) -> bool {
    send(connection, &head(0, &Request::WatchNodes));
    (2..4).any(|number| {
        send(connection, &head(number, &Request::Owners { stream: "s".to_owned() }));
        matches!(receive(connection), Response::Nodes(_))
    })
}

#[test]
fn certificate_of_a_deleted_user_returns_only_if_its_name_is_reused_on_purpose() {
    let secured = Secured::formed(1, 0);
    secured.add_user("ada", "--status");
    secured.done(MEMBER, "user delete ada", "");

    let (code, output) = secured.run(MEMBER, "v1", "user create ada --administer", "");

    assert!(code == 3 && output.contains("--reuse-name"), "{code} {output}");
    assert_ne!(secured.run(As::Certificate("ada"), "v1", "stream list", "").0, 0);
    secured.done(MEMBER, "user create ada --status --reuse-name --save-token new.token", "");
    secured.done(As::Token("new"), "stream list", "");
    assert!(!secured.cluster.output("v1").contains("stored_key"));
}

#[test]
fn open_connection_of_a_deleted_user_learns_no_address() {
    let secured = Secured::formed(1, 2);
    secured.add_user("ada", "--status --produce s");
    secured.done(MEMBER, "stream create s", "");
    secured.done(As::Token("ada"), "produce s", "replicated\n");
    let connect = || {
        let mut connection = secured.pki.connect(&secured.cluster.address("n1"), Some("ada"));
        send(&mut connection, &head(1, &Request::Hello(Hello::of_client("test", None))));
        receive(&mut connection);
        connection
    };
    secured.cluster.until("the user gets addresses", || gets_addresses(&mut connect()));
    let mut open = connect();

    secured.done(MEMBER, "user delete ada", "");

    let token = secured.token("ada");
    secured.cluster.until("n1 knows", || secured.http("n1", "GET /metrics", Some(&token)) == 401);
    assert!(!gets_addresses(&mut open));
}
