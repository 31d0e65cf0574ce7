//! A cluster of real processes whose members have certificates, and commands with credentials.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

use palisade_process::certificates::{Holder, now};
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::security::Token;

use super::pki::Pki;
use crate::harness::program;
use crate::harness::{Cluster, with_deadline};

pub(super) struct Secured {
    pub(super) cluster: Cluster,
    pub(super) pki: Pki,
}

/// The credentials of a command.
#[derive(Clone, Copy, Debug)]
pub(super) enum As<'a> {
    Plaintext,
    Anonymous,
    Certificate(&'a str),
    /// The token in the file `NAME.token`.
    Token(&'a str),
}

pub(super) const MEMBER: As<'static> = As::Certificate("v1");

impl Secured {
    /// Gives every member a certificate for its next start.
    pub(super) fn around(mut cluster: Cluster) -> Secured {
        let pki = Pki::new();
        cluster.set_environment("PALISADE_ALLOW_ANONYMOUS", "false");
        for name in cluster.names() {
            let address = cluster.address(&name);
            pki.issue(Holder::Member(&name, &[address.split(':').next().unwrap().to_owned()]));
            for flag in pki.flags(&name).chunks(2) {
                cluster.add_flag(&name, &flag[0], &flag[1]);
            }
        }
        Secured { cluster, pki }
    }

    /// Starts a cluster that has required credentials from its first moment.
    pub(super) fn formed(voters: usize, nodes: usize) -> Secured {
        Secured::around(Cluster::new(voters, nodes)).started()
    }

    pub(super) fn started(self) -> Secured {
        let mut secured = self;
        let names = secured.cluster.names();
        let (voters, nodes): (Vec<_>, Vec<_>) = names.iter().partition(|it| it.starts_with('v'));
        voters.into_iter().for_each(|name| secured.cluster.start(name));
        secured.until_done(MEMBER, "v1", "config set admission open");
        for name in nodes {
            secured.cluster.start(name);
            secured.until_ready(name, "data");
        }
        secured
    }

    pub(super) fn admin(&self, name: &str) -> String {
        self.cluster.admin(name).replace("http://", "")
    }

    /// Runs `palisade` with the admin API of `asked`. Returns the exit code and all its output.
    pub(super) fn run(
        &self,
        who: As<'_>,
        asked: &str,
        arguments: &str,
        input: &str,
    ) -> (i32, String) {
        let mut command = program();
        command.args(with_deadline(arguments.split(' '))).env("PALISADE_ADMIN", self.admin(asked));
        let trust = ["--tls-ca", &self.pki.path("ca.pem")];
        match who {
            As::Plaintext => &mut command,
            As::Anonymous => command.args(trust),
            As::Certificate(stem) => command.args(self.pki.flags(stem)),
            As::Token(user) => command.args(trust).args(["--token-file", &format!("{user}.token")]),
        };
        output_of(command.current_dir(self.pki.path("")), input)
    }

    /// Runs a command that must succeed.
    pub(super) fn done(&self, who: As<'_>, arguments: &str, input: &str) -> String {
        let (code, output) = self.run(who, "v1", arguments, input);
        assert_eq!(code, 0, "{arguments}: {output}");
        output
    }

    pub(super) fn until_done(&self, who: As<'_>, asked: &str, arguments: &str) {
        self.cluster.until(arguments, || self.run(who, asked, arguments, "").0 == 0);
    }

    /// Creates a user with a token and a certificate, and waits until every process knows it.
    pub(super) fn add_user(&self, name: &str, rights: &str) {
        self.pki.issue(Holder::User(name));
        let create = format!("user create {name} --save-token {name}.token {rights}");
        let output = self.done(MEMBER, &create, "");
        assert!(output.contains(&format!("saved the token in {name}.token")), "{output}");
        let token = self.token(name);
        for member in self.cluster.running() {
            self.cluster.until("the user is known", || {
                self.http(&member, "GET /metrics", Some(&token)) != 401
            });
        }
    }

    pub(super) fn token(&self, user: &str) -> Token {
        std::fs::read_to_string(self.pki.path(&format!("{user}.token"))).unwrap().parse().unwrap()
    }

    /// Returns a client of `n1` with a user's token.
    pub(super) fn client(&self, user: &str) -> DataClient {
        let config = DataClientConfig::new(vec![self.cluster.address("n1")]);
        DataClient::with_credentials(
            config,
            self.pki.credentials(None).with_token(self.token(user)),
        )
    }

    /// Sends a request such as `GET /` over TLS, with a token. Returns the status, or 0.
    pub(super) fn http(&self, name: &str, request: &str, token: Option<&Token>) -> u16 {
        if TcpStream::connect(self.admin(name)).is_err() {
            return 0;
        }
        let mut line = *b"HTTP/1.1 000";
        let answered = self.send(name, request, token).and_then(|mut it| it.read_exact(&mut line));
        answered.map_or(0, |()| str::from_utf8(&line[9..]).unwrap().parse().unwrap())
    }

    /// Returns the value of `palisade_METRIC`.
    pub(super) fn metric(&self, name: &str, metric: &str, token: &Token) -> u64 {
        let response = BufReader::new(self.send(name, "GET /metrics", Some(token)).unwrap());
        let prefix = format!("palisade_{metric} ");
        let value = |line: String| line.strip_prefix(&prefix)?.parse().ok();
        response.lines().map(Result::unwrap).find_map(value).unwrap()
    }

    fn send(&self, name: &str, request: &str, token: Option<&Token>) -> io::Result<impl Read> {
        let address = self.admin(name);
        let bearer = token.map(|token| format!("authorization: Bearer {}\r\n", token.expose()));
        let head =
            format!("{request} HTTP/1.1\r\nhost: {address}\r\n{}\r\n", bearer.unwrap_or_default());
        let mut stream = self.pki.connect(&address, None);
        stream.write_all(head.as_bytes())?;
        Ok(stream)
    }

    pub(super) fn until_ready(&self, name: &str, role: &str) {
        let is_ready = || self.http(name, &format!("GET /ready/{role}"), None) == 200;
        self.cluster.until(&format!("{name} is ready"), is_ready);
    }

    /// Gives a member a certificate in the last quarter of its lifetime, which began an hour ago.
    pub(super) fn issue_expiring(&self, name: &str) {
        self.pki.issue_until(name, Holder::Member(name, &[]), now() + Duration::from_mins(15));
    }
}

pub(super) fn output_of(command: &mut Command, input: &str) -> (i32, String) {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // A command that is refused may have exited already.
    drop(child.stdin.take().unwrap().write_all(input.as_bytes()));
    let output = child.wait_with_output().unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}
