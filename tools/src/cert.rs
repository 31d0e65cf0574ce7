//! `palisade cert`: creates a certificate authority, and certificates for members and users.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, ensure};
use palisade_process::certificates::{Certified, Holder, now};

use crate::cli::{CertCommand, CertIssueArgs};
use crate::new_file::{self, PUBLIC, SECRET};
use crate::outcome::{Outcome, UsageError};

/// The stem of the authority's files.
pub(crate) const AUTHORITY: &str = "ca";

/// About a century.
pub(crate) const VALID_FOR_MAX: Duration = Duration::from_hours(24 * 36_525);

pub(crate) fn run(command: &CertCommand, json: bool) -> anyhow::Result<Outcome> {
    let [certificate, key] = match command {
        CertCommand::Init { dir, valid_for } => init(dir, *valid_for)?,
        CertCommand::Issue(args) => issue(args)?,
    }
    .map(|path| path.display().to_string());
    match json {
        true => println!("{}", serde_json::json!({ "certificate": certificate, "key": key })),
        false => println!("wrote {certificate}, and its secret key {key}"),
    }
    Ok(Outcome::Done)
}

fn init(directory: &Path, valid_for: Duration) -> anyhow::Result<[PathBuf; 2]> {
    let authority = Certified::authority(expiry(valid_for)?)?;
    std::fs::create_dir_all(directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    save(paths(directory, AUTHORITY), &authority, false)
}

fn issue(args: &CertIssueArgs) -> anyhow::Result<[PathBuf; 2]> {
    let name = args.member.as_ref().or(args.user.as_ref()).expect("clap requires one of them");
    let is_plain = |text: &str, marks: &[u8]| {
        !text.is_empty() && text.bytes().all(|it| it.is_ascii_alphanumeric() || marks.contains(&it))
    };
    ensure!(
        is_plain(name, b"._@-") && name != AUTHORITY,
        UsageError(format!("a name has letters, digits or `._@-`, and is not `{AUTHORITY}`"))
    );
    for host in &args.host {
        ensure!(
            host.parse::<IpAddr>().is_ok() || is_plain(host, b"._-*"),
            UsageError(format!(
                "--host {host:?} is not a host name or an IP address without a port"
            ))
        );
    }
    let [existing, _] = paths(&args.dir, name);
    ensure!(
        !args.renew || existing.exists(),
        UsageError(format!("there is no {} to renew", existing.display()))
    );
    ensure!(
        !args.renew || args.user.is_some() || !args.host.is_empty(),
        UsageError("--renew needs the member's --host again".to_owned())
    );
    let loopback = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    let holder = match (&args.member, args.host.is_empty()) {
        (Some(_), true) => Holder::Member(name, &loopback),
        (Some(_), false) => Holder::Member(name, &args.host),
        (None, _) => Holder::User(name),
    };
    let [certificate, key] = paths(&args.dir, AUTHORITY).map(|path| {
        let advice = || format!("reading {}, which `palisade cert init` creates", path.display());
        std::fs::read_to_string(&path).with_context(advice)
    });
    let authority = Certified { certificate: certificate?, key: key? };
    let issued = authority.issue(holder, expiry(args.valid_for)?);
    let issued =
        issued.with_context(|| format!("using the authority in {}", args.dir.display()))?;
    save(paths(&args.dir, name), &issued, args.renew)
}

fn expiry(valid_for: Duration) -> anyhow::Result<SystemTime> {
    ensure!(valid_for <= VALID_FOR_MAX, UsageError("--valid-for is at most 100 years".to_owned()));
    Ok(now() + valid_for)
}

/// Returns the paths of a certificate and its key.
pub(crate) fn paths(directory: &Path, name: &str) -> [PathBuf; 2] {
    ["pem", "key"].map(|extension| directory.join(format!("{name}.{extension}")))
}

pub(crate) fn save(
    paths: [PathBuf; 2],
    new: &Certified,
    replaces: bool,
) -> anyhow::Result<[PathBuf; 2]> {
    if let Some(path) = paths.iter().find(|path| !replaces && path.exists()) {
        let is_authority = path.file_stem().is_some_and(|stem| stem == AUTHORITY);
        let advice = if is_authority { "" } else { "; --renew replaces it" };
        return Err(new_file::exists(path, advice).into());
    }
    new_file::write(&paths[1], &new.key, SECRET, replaces)?;
    new_file::write(&paths[0], &new.certificate, PUBLIC, replaces)?;
    Ok(paths)
}
