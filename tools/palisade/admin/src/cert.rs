//! `palisade cert`: creates a certificate authority, and certificates for members and users.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, bail, ensure};
use humantime::format_rfc3339_seconds as date;
use palisade_cli::{CertCommand, CertIssueArgs};
use palisade_process::certificate_details::CertificateDetails;
use palisade_process::certificates::{Certified, Holder, now};
use palisade_process::outcome::{Outcome, UsageError};

use crate::new_file::{self, NewFile, PUBLIC, SECRET};

/// The stem of the authority's files.
pub const AUTHORITY: &str = "ca";

/// About a century.
pub const VALID_FOR_MAX: Duration = Duration::from_hours(24 * 36_525);

/// The hosts of a member without `--host`.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// A certificate that was saved.
struct Written {
    paths: [PathBuf; 2],
    expires: SystemTime,
    hosts: Vec<String>,
    /// The subject of the authority that has signed it.
    issuer: String,
}

pub(crate) fn run(command: &CertCommand, json: bool) -> anyhow::Result<Outcome> {
    let Written { paths, expires, hosts, issuer } = match command {
        CertCommand::Init { dir, valid_for } => init(dir, *valid_for)?,
        CertCommand::Issue(args) => issue(args)?,
    };
    let [certificate, key] = paths.map(|path| path.display().to_string());
    let expires = date(expires).to_string();
    if json {
        let written = serde_json::json!({
            "certificate": certificate, "key": key, "expires": expires, "hosts": hosts,
            "issuer": issuer,
        });
        println!("{written}");
    } else {
        println!("wrote {certificate}, and its secret key {key}");
        println!("  signed by {issuer}, and valid until {expires}");
        if !hosts.is_empty() {
            println!("  for the hosts {}", hosts.join(", "));
        }
    }
    Ok(Outcome::Done)
}

fn init(directory: &Path, valid_for: Duration) -> anyhow::Result<Written> {
    let expires = expiry(valid_for)?;
    let authority = Certified::authority(expires)?;
    std::fs::create_dir_all(directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    let paths = save(paths(directory, AUTHORITY), &authority, false)?;
    Ok(Written { paths, expires, hosts: Vec::new(), issuer: authority.details()?.subject })
}

fn issue(args: &CertIssueArgs) -> anyhow::Result<Written> {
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
    let hosts = match args.renew {
        true => hosts_for_renewal(args, &existing)?,
        false if args.member.is_some() && args.host.is_empty() => {
            LOOPBACK.map(str::to_owned).into()
        }
        false => args.host.clone(),
    };
    let holder =
        if args.member.is_some() { Holder::Member(name, &hosts) } else { Holder::User(name) };
    let files = paths(&args.dir, AUTHORITY);
    let authority = read_authority(&files)?;
    let using = || format!("using {} and {}", files[0].display(), files[1].display());
    let expires = expiry(args.valid_for)?;
    let signer = authority.details().with_context(using)?;
    let issued = authority.issue(holder, expires).with_context(using)?;
    let paths = save(paths(&args.dir, name), &issued, args.renew)?;
    if signer.expires < expires {
        eprintln!(
            "palisade: WARNING: the authority is valid only until {}, and clients may refuse \
             this certificate after that",
            date(signer.expires)
        );
    }
    Ok(Written { paths, expires, hosts, issuer: signer.subject })
}

fn read_authority(files: &[PathBuf; 2]) -> anyhow::Result<Certified> {
    let advice = if files.iter().any(|path| path.exists()) {
        "copy it here from where the authority is kept"
    } else {
        "`palisade cert init` creates an authority"
    };
    let [certificate, key] = files.each_ref().map(|path| match std::fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            bail!("the authority's {} is missing; {advice}", path.display())
        }
        text => text.with_context(|| format!("reading the authority's {}", path.display())),
    });
    Ok(Certified { certificate: certificate?, key: key? })
}

/// Returns the hosts of the certificate that replaces `path`. A renewal must keep the role, or a
/// member would not start again.
fn hosts_for_renewal(args: &CertIssueArgs, path: &Path) -> anyhow::Result<Vec<String>> {
    let shown = path.display();
    ensure!(path.exists(), UsageError(format!("there is no {shown} to renew")));
    let pem = std::fs::read(path).with_context(|| format!("reading {shown}"))?;
    let Some(old) = CertificateDetails::all_in(&pem).next() else {
        ensure!(
            args.user.is_some() || !args.host.is_empty(),
            UsageError(format!("{shown} has no certificate to take the hosts from; pass --host"))
        );
        return Ok(args.host.clone());
    };
    let role = if old.is_member { "member" } else { "user" };
    ensure!(
        old.is_member == args.member.is_some(),
        UsageError(format!("{shown} is the certificate of a {role}; renew it with --{role}"))
    );
    Ok(if old.is_member && args.host.is_empty() { old.hosts } else { args.host.clone() })
}

fn expiry(valid_for: Duration) -> anyhow::Result<SystemTime> {
    ensure!(valid_for <= VALID_FOR_MAX, UsageError("--valid-for is at most 100 years".to_owned()));
    Ok(now() + valid_for)
}

/// Returns the paths of a certificate and its key.
pub fn paths(directory: &Path, name: &str) -> [PathBuf; 2] {
    ["pem", "key"].map(|extension| directory.join(format!("{name}.{extension}")))
}

pub fn save(paths: [PathBuf; 2], new: &Certified, replaces: bool) -> anyhow::Result<[PathBuf; 2]> {
    if let Some(path) = paths.iter().find(|path| !replaces && path.exists()) {
        let is_authority = path.file_stem().is_some_and(|stem| stem == AUTHORITY);
        let advice = if is_authority {
            "a new authority needs another --dir"
        } else {
            "--renew replaces it"
        };
        return Err(new_file::exists(path, advice).into());
    }
    // Both files are complete before either is replaced, because a key fits only its certificate.
    let files = [
        NewFile::prepare(&paths[1], &new.key, SECRET)?,
        NewFile::prepare(&paths[0], &new.certificate, PUBLIC)?,
    ];
    if replaces {
        files.iter().try_for_each(NewFile::inherit_access)?;
    }
    files.into_iter().try_for_each(|file| file.publish(replaces))?;
    Ok(paths)
}
