//! Searches one scope of the protocol model, and prints the result or a counterexample.

use std::io::{ErrorKind, Write};
use std::process::ExitCode;

use palisade_model::{Mutation, Outcome, Scope, explore};

const USAGE: &str = "usage: model SCOPE [LIMIT=NUMBER ...] [--mutation NAME]
exit code: 0 no violation, 1 a violation, 2 an error, 3 stopped at the limit of states";

fn main() -> ExitCode {
    let words = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let (scope, mutation) = match parse(&words.collect::<Vec<_>>().join(" ")) {
        Ok(parsed) => parsed,
        Err(error) => {
            eprintln!("model: {error}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    let report = explore(&scope, mutation);
    // A reader that exits early, as `head` does, must not change the exit code.
    if let Err(error) = writeln!(std::io::stdout(), "{report}")
        && error.kind() != ErrorKind::BrokenPipe
    {
        eprintln!("model: the report was not written: {error}");
        return ExitCode::from(2);
    }
    ExitCode::from(match report.outcome {
        Outcome::Exhausted => 0,
        Outcome::Violated(_) => 1,
        Outcome::Stopped => 3,
    })
}

fn parse(line: &str) -> Result<(Scope, Option<Mutation>), Box<dyn std::error::Error>> {
    let Some((scope, name)) = line.split_once("--mutation") else {
        return Ok((line.parse()?, None));
    };
    let name = name.trim();
    let Some((mutation, _)) = Mutation::ALL.iter().find(|(_, known)| *known == name) else {
        let known: Vec<_> = Mutation::ALL.iter().map(|(_, name)| *name).collect();
        return Err(
            format!("unknown mutation {name:?}; the mutations are {}", known.join(", ")).into()
        );
    };
    Ok((scope.parse()?, Some(*mutation)))
}
