//! `palisade can-stop`, `explain` and `drill`: the commands that predict or simulate the effect of
//! an outage.

use std::time::Duration;

use palisade_cli::{CanStopArgs, DrillCommand, ExplainArgs};
use palisade_process::outcome::Outcome;
use palisade_sidecar::admin::{AdminAnswer, CanStop, Outlook};
use tokio::time::{Instant, sleep};

use super::{api_name, classify, print_answer, show};

/// How long `can-stop` waits for the report of a node that has just started or become an owner.
const REPORTS_WITHIN: Duration = Duration::from_secs(3);

pub(crate) async fn can_stop(args: &CanStopArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = args.admin.client()?;
    let deadline = args.admin.deadline;
    let started = Instant::now();
    let wait_max = REPORTS_WITHIN.min(deadline / 2);
    loop {
        let response =
            client.can_stop(&args.name, deadline.saturating_sub(started.elapsed())).await;
        match response.map_err(classify)? {
            CanStop::No(AdminAnswer::Refused { retry_after_ms: pause_ms @ 1.., .. })
                if started.elapsed() + Duration::from_millis(pause_ms) <= wait_max =>
            {
                sleep(Duration::from_millis(pause_ms)).await;
            }
            CanStop::No(refusal) => return print_answer(&refusal, json),
            yes @ CanStop::Yes { .. } => {
                let text = format!("{} can stop without affecting anything else\n", args.name);
                return show(&yes, json, |_| text);
            }
        }
    }
}

pub(crate) async fn explain(args: &ExplainArgs, json: bool) -> anyhow::Result<Outcome> {
    let response = args.admin.client()?.explain(&args.if_lost, args.admin.deadline).await;
    show(&response.map_err(classify)?, json, text_of)
}

fn text_of(outlook: &Outlook) -> String {
    let without = match outlook.lost.as_slice() {
        [] => "current state".to_owned(),
        lost => format!("without {}", lost.join(", ")),
    };
    let word = if outlook.majority_held { "held" } else { "LOST" };
    let live = outlook.live;
    let needed = outlook.needed;
    let mut text = format!("{without}: majority {word} (live {live}, needed {needed})\n");
    for (word, list) in [("continues", &outlook.continues), ("stops", &outlook.stops)] {
        if !list.is_empty() {
            text += &format!("{word}:\n");
            list.iter().for_each(|line| text += &format!("  {line}\n"));
        }
    }
    for stream in &outlook.streams {
        let fates = stream.partitions.iter();
        let fates: Vec<_> = fates
            .map(|(fate, count)| format!("{count} {}", api_name(fate).replace('_', " ")))
            .collect();
        let name = &stream.stream;
        let policy = api_name(&stream.policy);
        text += &format!("stream {name} ({policy}): {}\n", fates.join(", "));
    }
    text + &format!("as of {} ms ago\n", outlook.age_ms)
}

pub(crate) async fn drill(command: &DrillCommand, json: bool) -> anyhow::Result<Outcome> {
    let DrillCommand::LoseMajority { lasts, admin } = command;
    let answer = admin.client()?.drill(*lasts, admin.deadline).await.map_err(classify)?;
    show(&answer, json, |answer| {
        let mut text = if lasts.is_zero() {
            "the drill has ended\n".to_owned()
        } else {
            format!(
                "drill started for {lasts:?}: the voters act as if the majority were lost\n\
                 `palisade drill lose-majority --for 0s` ends it early\n"
            )
        };
        if !answer.missed.is_empty() {
            text += &format!("these voters could not be reached: {}\n", answer.missed.join(", "));
        }
        text
    })
}
