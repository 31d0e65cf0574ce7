//! `palisade status`: shows whether the cluster can admit changes, and what is still served if it
//! cannot.

use std::io::{IsTerminal, Write as _, stdout};
use std::time::Duration;

use palisade_cli::StatusArgs;
use palisade_process::outcome::Outcome;
use palisade_sidecar::admin::ClusterStatus;
use tokio::time::{Instant, sleep_until};

use super::consumers_page::consumers_page;
use super::status_page::page;
use super::watch_page::{WatchPage, redraw};
use super::{classify, show, terminal_size};
use crate::tolerance_page::tolerance_page;

/// The refresh interval of `--watch`.
const WATCH_EVERY: Duration = Duration::from_secs(1);
/// The columns and rows to assume if the terminal does not report its size.
const SIZE_UNKNOWN: (u16, u16) = (80, 24);

pub(crate) async fn run(args: &StatusArgs, json: bool) -> anyhow::Result<Outcome> {
    if !args.watch {
        let status =
            args.admin.client()?.cluster_status(args.admin.deadline).await.map_err(classify)?;
        let is_terminal = stdout().is_terminal();
        return show(&status, json, |status| whole_page(status, is_terminal));
    }
    tokio::select! {
        outcome = watch(args, json) => outcome,
        _ = tokio::signal::ctrl_c() => Ok(Outcome::Done),
    }
}

/// Prints the status repeatedly. A failed request is shown and does not end the loop.
async fn watch(args: &StatusArgs, json: bool) -> anyhow::Result<Outcome> {
    if stdout().is_terminal() && !json {
        return watch_on_screen(args).await;
    }
    let client = args.admin.client()?;
    loop {
        let next = Instant::now() + WATCH_EVERY;
        let text = match &client.cluster_status(args.admin.deadline).await {
            Ok(status) if json => line(status)?,
            Ok(status) => whole_page(status, false),
            Err(error) if json => {
                format!(
                    "{}\n",
                    serde_json::json!({ "outcome": "failed", "error": error.to_string() })
                )
            }
            Err(error) => format!("NO ANSWER: {error}\n"),
        };
        write(&text)?;
        sleep_until(next).await;
    }
}

/// Redraws the status in place on a terminal.
async fn watch_on_screen(args: &StatusArgs) -> anyhow::Result<Outcome> {
    let client = args.admin.client()?;
    let opened = Instant::now();
    let mut page = WatchPage::default();
    let _screen = Screen::open()?;
    loop {
        let next = Instant::now() + WATCH_EVERY;
        let response = client.cluster_status(args.admin.deadline).await.map(|status| {
            page.set_verdict(status.verdict);
            status.report
        });
        page.update(response.map_err(|error| error.to_string()), opened.elapsed());
        let (width, height) = terminal_size().unwrap_or(SIZE_UNKNOWN);
        write(&redraw(&page.lines(opened.elapsed(), width.into(), height.into())))?;
        sleep_until(next).await;
    }
}

/// Switches to the terminal's alternate screen, and restores the normal screen when dropped.
struct Screen;

impl Screen {
    fn open() -> std::io::Result<Screen> {
        write("\x1b[?1049h\x1b[?25l")?;
        Ok(Screen)
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // If the terminal is gone, there is nothing to restore.
        let _ = write("\x1b[?25h\x1b[?1049l");
    }
}

fn write(text: &str) -> std::io::Result<()> {
    let mut out = stdout().lock();
    out.write_all(text.as_bytes())?;
    out.flush()
}

fn whole_page(status: &ClusterStatus, is_terminal: bool) -> String {
    page(&status.report, status.verdict.as_ref(), is_terminal)
        + &tolerance_page(&status.survives)
        + &consumers_page(&status.consumers)
}

fn line(status: &ClusterStatus) -> anyhow::Result<String> {
    Ok(serde_json::to_string(status)? + "\n")
}
