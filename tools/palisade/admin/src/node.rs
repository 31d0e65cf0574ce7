//! `palisade node`: lists nodes, and admits, drains or retires them.

use std::io::{Write as _, stdout};

use anyhow::anyhow;
use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use palisade_cli::{AdminArgs, NodeAdminCommand, NodeDutyArgs, NodeShowArgs};
use palisade_process::outcome::{Outcome, UsageError};
use palisade_sidecar::admin::{AdminAnswer, AdminChange, AdminError, NodeEntry};
use palisade_sidecar::types::Duty;

use super::status_page::kept;
use super::{api_name, classify, not_found, print_answer, show, submit};

#[derive(serde::Serialize)]
struct ListedNode {
    #[serde(flatten)]
    entry: NodeEntry,
    /// `None` if no voter answers. A node then still lists what it knows.
    host: Option<String>,
}

pub(crate) async fn run(command: &NodeAdminCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        NodeAdminCommand::List(args) => list(args, json).await,
        NodeAdminCommand::Show(args) => show_one(args, json).await,
        NodeAdminCommand::Admit(args) => set_duty(args, Duty::Serving, json).await,
        NodeAdminCommand::Drain(args) => {
            let duty = if args.replicas { Duty::Emptying } else { Duty::Drained };
            set_duty(&args.node, duty, json).await
        }
        NodeAdminCommand::Retire(args) => set_duty(args, Duty::Retired, json).await,
    }
}

async fn list(args: &AdminArgs, json: bool) -> anyhow::Result<Outcome> {
    let (nodes, incomplete) = load(args).await?;
    let outcome = show(&nodes, json, |nodes| table(nodes))?;
    incomplete.map_or(Ok(outcome), Err)
}

/// Returns the nodes, and an error if the list has only the node that has answered.
async fn load(args: &AdminArgs) -> anyhow::Result<(Vec<ListedNode>, Option<anyhow::Error>)> {
    let client = args.client()?;
    let (nodes, hosts) = tokio::join!(client.nodes(args.deadline), client.hosts(args.deadline));
    let nodes = nodes.map_err(classify)?;
    let lacks_voters = matches!(&hosts, Err(AdminError::Refused { answer, .. })
        if matches!(&**answer, AdminAnswer::Refused { reason, .. } if reason == "no_metadata"));
    let incomplete = lacks_voters
        .then(|| anyhow!("no voter answers, so the other nodes are unknown; start a voter"));
    let hosts = hosts.ok();
    let with_host = |entry: NodeEntry| {
        let host = hosts.as_ref().map(|hosts| {
            let own = hosts.iter().find(|(_, nodes)| nodes.contains(&entry.name));
            own.map(|(host, _)| host.clone()).unwrap_or_default()
        });
        ListedNode { entry, host }
    };
    Ok((nodes.into_iter().map(with_host).collect(), incomplete))
}

async fn show_one(args: &NodeShowArgs, json: bool) -> anyhow::Result<Outcome> {
    let (nodes, incomplete) = load(&args.admin).await?;
    let node = nodes.into_iter().find(|node| node.entry.name == args.name);
    let node = node.ok_or_else(|| incomplete.unwrap_or_else(|| not_found("node", &args.name)))?;
    show(&node, json, |node| table(std::slice::from_ref(node)))
}

/// Sets the duty of a node, or else of every node on the host with that name.
async fn set_duty(args: &NodeDutyArgs, duty: Duty, json: bool) -> anyhow::Result<Outcome> {
    let answer = submit_duty(&args.name, args, duty).await?;
    let admin = &args.change.admin;
    let on_host = if answer.is_not_found() {
        admin.client()?.hosts(admin.deadline).await.map_err(classify)?.remove(&args.name)
    } else {
        None
    };
    let Some(nodes) = on_host else { return print_duty(&answer, &args.name, duty, json) };
    if args.expected_version.is_some() || args.change.operation_id.is_some() {
        let text = "--expected-version and --operation-id need the name of a node, not of a host";
        return Err(UsageError(text.to_owned()).into());
    }
    for node in nodes {
        match print_duty(&submit_duty(&node, args, duty).await?, &node, duty, json)? {
            Outcome::Done => {}
            failed => return Ok(failed),
        }
    }
    Ok(Outcome::Done)
}

async fn submit_duty(node: &str, args: &NodeDutyArgs, duty: Duty) -> anyhow::Result<AdminAnswer> {
    let node = node.to_owned();
    let expected_version = args.expected_version;
    let change = AdminChange::SetDuty { node, duty, expected_version };
    submit(change, &args.change).await
}

fn print_duty(answer: &AdminAnswer, node: &str, duty: Duty, json: bool) -> anyhow::Result<Outcome> {
    let outcome = print_answer(answer, json)?;
    if !json && matches!(answer, AdminAnswer::Admitted { dry_run: false, .. }) {
        writeln!(stdout(), "  {}", describe_duty(node, duty))?;
    }
    Ok(outcome)
}

/// Describes the effect of the node's new duty, and how to follow its progress.
fn describe_duty(node: &str, duty: Duty) -> String {
    let watch = format!("`palisade node show {node}` shows how many are left");
    match duty {
        Duty::Serving => {
            format!(
                "{node} is in service; `palisade rebalance` gives it a share of existing partitions"
            )
        }
        Duty::Drained => {
            format!("{node} is handing over the partitions it owns and keeps its replicas; {watch}")
        }
        Duty::Emptying => format!("the replicas of {node} are moving to other nodes; {watch}"),
        Duty::Retired => format!("{node} is retired and can be stopped"),
        Duty::Waiting => format!("{node} is waiting for `palisade node admit {node}`"),
    }
}

fn table(nodes: &[ListedNode]) -> String {
    let mut table = Table::new();
    table.load_preset(UTF8_FULL_CONDENSED);
    table.set_header([
        "node",
        "rack",
        "duty",
        "session",
        "owns",
        "replicas",
        "version",
        "address",
        "admin address",
        "host",
    ]);
    for ListedNode { entry: node, host } in nodes {
        let session = match (node.gone, node.silent) {
            (true, _) => "gone",
            (false, true) => "silent",
            (false, false) => "live",
        };
        table.add_row([
            node.name.clone(),
            node.rack.clone(),
            api_name(&node.duty),
            session.to_owned(),
            node.partitions_owned.to_string(),
            node.replicas.to_string(),
            node.version.to_string(),
            node.data_address.clone(),
            node.admin_address.clone(),
            host.as_deref().unwrap_or("unknown").to_owned(),
        ]);
    }
    format!("{table}\n{}", kept(&Vec::from_iter(nodes.iter().map(|it| it.entry.clone()))))
}
