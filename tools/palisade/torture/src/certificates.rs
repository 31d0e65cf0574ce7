//! The authority, the members' certificates and the clients' user of a run with `--tls`.

use std::path::PathBuf;

use anyhow::Context;
use palisade_admin::cert::{AUTHORITY, VALID_FOR_MAX, paths, save};
use palisade_cluster::Member;
use palisade_process::certificates::{Certified, Holder, now};
use palisade_sidecar::security::{Credentials, Rights, Tls, TlsFiles, TlsMode, Token, User};

/// The member as which the run itself administers the cluster.
const OPERATOR: &str = "operator";

pub(super) struct Certificates {
    directory: PathBuf,
    pub(super) operator: Credentials,
    pub(super) client: Credentials,
    /// The user of `client`. It may only produce and consume.
    pub(super) user: User,
}

impl Certificates {
    pub(super) fn create(directory: PathBuf, members: &[&str]) -> anyhow::Result<Certificates> {
        std::fs::create_dir(&directory)
            .with_context(|| format!("creating {}", directory.display()))?;
        let expires = now() + VALID_FOR_MAX;
        let authority = Certified::authority(expires)?;
        let [ca, _] = save(paths(&directory, AUTHORITY), &authority, false)?;
        for name in members.iter().chain(&[OPERATOR]) {
            let issued = authority.issue(Holder::Member(name, &[]), expires)?;
            save(paths(&directory, name), &issued, false)?;
        }
        let load = |files| Tls::load(files, TlsMode::Require).map(Credentials::new);
        let [certificate, key] = paths(&directory, OPERATOR);
        let token = Token::generate("client")?;
        let mut rights = Rights::default();
        (rights.produce, rights.consume) = (vec!["*".to_owned()], vec!["*".to_owned()]);
        Ok(Certificates {
            directory,
            operator: load(TlsFiles::new(&ca).with_certificate(certificate, key))?,
            user: User::new(token.user(), rights, Some(token.verifier())),
            client: load(TlsFiles::new(&ca))?.with_token(token),
        })
    }

    pub(super) fn add_flags(&self, member: &mut Member) {
        let [[ca, _], [certificate, key]] =
            [AUTHORITY, &member.name].map(|it| paths(&self.directory, it));
        for (flag, path) in [("--tls-ca", ca), ("--tls-cert", certificate), ("--tls-key", key)] {
            member.flags.extend([flag.into(), path.into()]);
        }
    }
}
