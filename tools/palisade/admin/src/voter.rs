//! `palisade voter`: shows and changes the membership of the metadata Raft group.

use std::io::{Write as _, stdout};
use std::time::Duration;

use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use palisade_cli::{AdminArgs, ChangeArgs, VoterChangeArgs, VoterCommand, VoterReplaceArgs};
use palisade_process::outcome::{Outcome, Refusal};
use palisade_sidecar::admin::{AdminAnswer, AdminChange, AdminClient};
use palisade_sidecar::types::{VoterChange, VoterStatus};
use tokio::time::{Instant, sleep};

use super::{classify, not_found, print_answer, show, submit, submit_and_print};

/// How often the voter list is polled while a change takes effect.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a replacement waits for a newly started voter to begin listening.
const STARTS_WITHIN: Duration = Duration::from_secs(3);

pub(crate) async fn run(command: &VoterCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        VoterCommand::List(args) => list(args, json).await,
        VoterCommand::Add(args) => add(&args.name, &args.address, &args.change, json).await,
        VoterCommand::Remove(args) => {
            let change = VoterChange::Remove { name: args.name.clone(), force: args.force };
            change_voters(change, &args.change, json).await
        }
        VoterCommand::Replace(args) => replace(args, json).await,
        VoterCommand::SetAddress(args) => {
            set_address(&args.name, &args.address, &args.change, json).await
        }
        VoterCommand::Transfer(args) => {
            change_voters(VoterChange::Transfer { name: args.name.clone() }, &args.change, json)
                .await
        }
        VoterCommand::Maintenance(args) => {
            let change = VoterChange::Maintain { name: args.name.clone(), on: !args.end };
            change_voters(change, &args.change, json).await
        }
    }
}

async fn change_voters(
    change: VoterChange,
    args: &VoterChangeArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    submit_and_print(AdminChange::Voters(change), &args.change(), json).await
}

async fn list(args: &AdminArgs, json: bool) -> anyhow::Result<Outcome> {
    let voters = args.client()?.voters(args.deadline).await.map_err(classify)?;
    show(&voters, json, |voters| {
        let mut table = Table::new();
        table.load_preset(UTF8_FULL_CONDENSED);
        table.set_header(["voter", "state", "address", "failure domain", "version", "applied"]);
        for voter in voters {
            let state = state_of(voter);
            let applied = voter.applied_index.to_string();
            let domain = &voter.failure_domain;
            table.add_row([&voter.name, &state, &voter.address, domain, &voter.version, &applied]);
        }
        format!("{table}\n")
    })
}

fn state_of(voter: &VoterStatus) -> String {
    let mut state = match (voter.live, voter.learner, voter.leads) {
        (false, ..) => "silent",
        (_, true, _) => "learning",
        (_, _, true) => "leads",
        _ => "votes",
    }
    .to_owned();
    if voter.in_maintenance {
        state += ", in maintenance";
    }
    if let Some(why) = &voter.refused {
        state += &format!(", rejected: {why}");
    }
    state
}

/// Adds a voter and waits until it is promoted from learner.
async fn add(
    name: &str,
    address: &str,
    args: &VoterChangeArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    let change_args = args.change();
    let until = Instant::now() + change_args.admin.deadline;
    let change = VoterChange::Add { name: name.to_owned(), address: address.to_owned() };
    let outcome = change_voters(change, args, json).await?;
    if outcome != Outcome::Done || change_args.dry_run {
        return Ok(outcome);
    }
    let votes = wait_for_promotion(until, name, &change_args.admin).await?;
    if votes && !json {
        writeln!(stdout(), "{name} has caught up and is now voting")?;
    }
    Ok(if votes { Outcome::Done } else { Outcome::Unknown })
}

/// Waits until a learner has caught up. Prints a note and returns `false` if `until` passes first.
async fn wait_for_promotion(until: Instant, name: &str, args: &AdminArgs) -> anyhow::Result<bool> {
    let client = args.client()?;
    while Instant::now() < until {
        if find(&client, name, args).await?.is_some_and(|voter| !voter.learner) {
            return Ok(true);
        }
        sleep(POLL_INTERVAL).await;
    }
    eprintln!(
        "{name} is still catching up and will start voting automatically; check with `palisade \
         voter list`"
    );
    Ok(false)
}

/// Records a member's new address, and waits until the voter list shows it.
async fn set_address(
    name: &str,
    address: &str,
    args: &VoterChangeArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    let change_args = args.change();
    let client = change_args.admin.client()?;
    let until = Instant::now() + change_args.admin.deadline;
    // With an unknown name, the same request would add a voter.
    find(&client, name, &change_args.admin).await?.ok_or_else(|| not_found("voter", name))?;
    let change = VoterChange::Add { name: name.to_owned(), address: address.to_owned() };
    let outcome = change_voters(change, args, json).await?;
    if outcome != Outcome::Done || change_args.dry_run {
        return Ok(outcome);
    }
    while Instant::now() < until {
        if find(&client, name, &change_args.admin)
            .await?
            .is_some_and(|voter| voter.address == address)
        {
            return Ok(Outcome::Done);
        }
        sleep(POLL_INTERVAL).await;
    }
    eprintln!(
        "{name} is not listed at {address}: either the voter that responded reaches it at another \
         address (see its --peers), or the leader runs an older build that cannot change addresses"
    );
    Ok(Outcome::Unknown)
}

/// Replaces a voter in two changes, neither of which reduces the current fault tolerance. Both get
/// a dry run before the first is made. Repeating the command resumes where it stopped, so it takes
/// no operation ID. Prints the last response.
async fn replace(args: &VoterReplaceArgs, json: bool) -> anyhow::Result<Outcome> {
    let admin = args.admin.admin();
    let until = Instant::now() + admin.deadline;
    let mut change = ChangeArgs { dry_run: true, operation_id: None, admin };
    let (steps, mut answer) = plan_replacement(args, &change).await?;
    if args.dry_run || !is_admitted(&answer) {
        if !json && is_admitted(&answer) {
            steps.iter().try_for_each(|step| writeln!(stdout(), "would {step}"))?;
        }
        return print_answer(&answer, json);
    }
    change.dry_run = false;
    for (place, step) in steps.iter().enumerate() {
        answer = submit(AdminChange::Voters(step.clone()), &change).await?;
        if let (Some(done), AdminAnswer::Refused { message, .. }) = (steps[..place].last(), &answer)
        {
            // Do not use the exit code of a refusal, which promises that nothing has changed.
            anyhow::bail!(
                "the replacement is half done: \"{done}\" was admitted and \"{step}\" was refused: \
                 {message}. Fix that and run the command again"
            );
        }
        if !is_admitted(&answer) {
            break;
        }
        let is_add = matches!(step, VoterChange::Add { .. });
        if is_add && !wait_for_promotion(until, &args.new, &change.admin).await? {
            print_answer(&answer, json)?;
            return Ok(Outcome::Unknown);
        }
    }
    print_answer(&answer, json)
}

/// Returns the remaining steps of a replacement in order, and the dry-run response that decides
/// whether it can start.
async fn plan_replacement(
    args: &VoterReplaceArgs,
    dry_run: &ChangeArgs,
) -> anyhow::Result<(Vec<VoterChange>, AdminAnswer)> {
    let add = VoterChange::Add { name: args.new.clone(), address: args.address.clone() };
    let remove = VoterChange::Remove { name: args.old.clone(), force: false };
    let old = find(&dry_run.admin.client()?, &args.old, &dry_run.admin).await?;
    let until = Instant::now() + STARTS_WITHIN.min(dry_run.admin.deadline);
    let mut added = submit(AdminChange::Voters(add.clone()), dry_run).await?;
    while is_refused_as(&added, "voter_unreachable") && Instant::now() < until {
        sleep(POLL_INTERVAL).await;
        added = submit(AdminChange::Voters(add.clone()), dry_run).await?;
    }
    let Some(old) = old else {
        eprintln!(
            "{} is not a voter (it may have been removed already); only adding {} remains",
            args.old, args.new
        );
        return Ok((vec![add], added));
    };
    let is_same_name = args.old == args.new;
    // The leader gives these reasons only if it can reach the new voter and that voter is waiting
    // to be added.
    let is_fixed_by_removal = match &added {
        AdminAnswer::Refused { reason, .. } => match reason.as_str() {
            "voter_exists" => is_same_name,
            "voter_change_running" => old.learner,
            "limit_reached" => !old.live,
            _ => false,
        },
        _ => false,
    };
    if is_same_name && is_admitted(&added) {
        // The member at that address is already the new voter, from an earlier attempt.
        return Ok((vec![add], added));
    }
    if is_same_name && old.live {
        let what = format!(
            "{} is still running: stop it first, or give the new voter another name",
            args.old
        );
        return Err(Refusal(what).into());
    }
    if !is_admitted(&added) && !is_fixed_by_removal {
        return Ok((Vec::new(), added));
    }
    if old.live && !old.learner {
        // Once the new voter votes, removing the old one does not reduce the current fault
        // tolerance.
        return Ok((vec![add, remove], added));
    }
    // A voter that is down contributes nothing, and removing it does not raise the quorum size.
    let removed = submit(AdminChange::Voters(remove.clone()), dry_run).await?;
    let is_in_progress = is_admitted(&added) && is_refused_as(&removed, "voter_change_running");
    Ok(if is_in_progress { (vec![add, remove], added) } else { (vec![remove, add], removed) })
}

fn is_refused_as(answer: &AdminAnswer, code: &str) -> bool {
    matches!(answer, AdminAnswer::Refused { reason, .. } if reason == code)
}

fn is_admitted(answer: &AdminAnswer) -> bool {
    matches!(answer, AdminAnswer::Admitted { .. })
}

async fn find(
    client: &AdminClient,
    name: &str,
    args: &AdminArgs,
) -> anyhow::Result<Option<VoterStatus>> {
    let voters = client.voters(args.deadline).await.map_err(classify)?;
    Ok(voters.into_iter().find(|voter| voter.name == name))
}
