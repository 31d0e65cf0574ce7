//! `palisade doctor`: prints one voter's findings about the cluster, and what each of the other
//! given voters knows only about itself.

use futures_util::future::join_all;
use palisade_cli::AdminArgs;
use palisade_process::outcome::Outcome;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::types::Finding;

use super::{classify, show};

/// The findings that a voter does not learn about other voters.
const LOCAL_CODES: [&str; 5] = [
    "cache_not_flushed",
    "port_open",
    "connections_refused",
    "certificate_expires",
    "certificate_files_unusable",
];

/// Prints the findings. The exit code is 1 if there are any.
pub(crate) async fn run(args: &AdminArgs, json: bool) -> anyhow::Result<Outcome> {
    let credentials = args.credentials.load()?;
    let ask = async |urls: &[String]| {
        let client = AdminClient::with_credentials(urls.to_vec(), credentials.clone());
        client.doctor(args.deadline).await
    };
    let each = if args.admin.len() > 1 { &args.admin[..] } else { &[] };
    let (first, others) = tokio::join!(ask(&args.admin), join_all(each.chunks(1).map(&ask)));
    let mut findings = first.map_err(classify)?;
    for answer in others {
        let found = answer.unwrap_or_else(|error| {
            // The findings of the other voters say whether that is a fault.
            eprintln!("palisade: one address was not checked: {error}");
            Vec::new()
        });
        for finding in found.into_iter().filter(|it| LOCAL_CODES.contains(&it.code.as_str())) {
            if !findings.contains(&finding) {
                findings.push(finding);
            }
        }
    }
    show(&findings, json, |findings| {
        let line = |f: &Finding| format!("{}: {}\n  {}\n", f.code, f.what, f.advice);
        if findings.is_empty() {
            "nothing found\n".to_owned()
        } else {
            findings.iter().map(line).collect()
        }
    })?;
    Ok(if findings.is_empty() { Outcome::Done } else { Outcome::Failed })
}
