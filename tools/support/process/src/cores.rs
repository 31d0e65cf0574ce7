//! `--cores`: restricts the process to some cores. The engine pins its shards within them.

use anyhow::Context;
use rustix::io::Errno;
use rustix::thread::{CpuSet, Pid, sched_getaffinity, sched_setaffinity};

use crate::outcome::UsageError;

/// Moves every thread to the listed cores. Later threads inherit them.
pub(crate) fn restrict_to(list: &str) -> anyhow::Result<()> {
    let allowed = sched_getaffinity(None).context("reading the allowed cores")?;
    let cores =
        parse(list, &allowed).map_err(|why| UsageError(format!("--cores {list}: {why}")))?;
    for thread in std::fs::read_dir("/proc/self/task").context("listing the threads")? {
        let id = thread?.file_name().to_string_lossy().parse()?;
        match sched_setaffinity(Pid::from_raw(id), &cores) {
            // The thread has ended meanwhile.
            Err(Errno::SRCH) => {}
            moved => moved.context("moving a thread to --cores")?,
        }
    }
    Ok(())
}

fn parse(list: &str, allowed: &CpuSet) -> Result<CpuSet, String> {
    let mut cores = CpuSet::new();
    for part in list.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let range = first.trim().parse::<usize>().ok().zip(last.trim().parse().ok());
        let (first, last) =
            range.filter(|(first, last)| first <= last).ok_or("expected a list such as 0-3,8")?;
        for core in first..=last {
            if core >= CpuSet::MAX_CPU || !allowed.is_set(core) {
                return Err(format!("this process cannot run on core {core}"));
            }
            cores.set(core);
        }
    }
    Ok(cores)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_names_only_allowed_cores() {
        let mut allowed = CpuSet::new();
        (0..6).for_each(|core| allowed.set(core));

        let cores = parse("0-2, 5", &allowed).unwrap();

        assert!((0..8).filter(|core| cores.is_set(*core)).eq([0, 1, 2, 5]));
        for list in ["", "a", "2-1", "1,", "-1", "6", "0-99999", "99999"] {
            assert!(parse(list, &allowed).is_err(), "{list}");
        }
    }
}
