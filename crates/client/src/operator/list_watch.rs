//! `--watch` on a list: prints it, then reads it again and again and prints the items that changed.

use std::time::{Duration, Instant};

use serde::Serialize;

use crate::exit::{Code, Failure};
use crate::output::{Format, Output, notice};
use crate::render::changes::{Change, Event, Seen, Watched};
use crate::render::text::clean;

const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The pause is at least this many times as long as a read, so that a watch adds little load to a busy server.
const PAUSE_PER_READ: u32 = 4;
/// A watch ends when the server has been unreachable for this long.
const UNREACHABLE_MAX: Duration = Duration::from_secs(60);

#[derive(clap::Args, Clone, Copy)]
pub struct WatchOption {
    /// After the list, print each item that changes, until interrupted
    #[arg(short, long)]
    pub watch: bool,
}

#[derive(Serialize)]
struct Printed<'a, T> {
    r#type: Change,
    name: &'a str,
    object: Option<&'a T>,
}

/// `warnings` are printed whenever they change. Returns only with an error.
pub async fn run<L: Watched>(
    read: impl AsyncFn() -> Result<L, Failure>,
    warnings: impl Fn(&L) -> Vec<String>,
    out: Output,
) -> Result<(), Failure> {
    let (mut seen, mut header, mut warned) = (Seen::default(), String::new(), Vec::new());
    let mut began = Instant::now();
    let mut list = read().await?;
    if list.items().is_empty() {
        notice("the list is empty; waiting for changes");
    }
    loop {
        let pause = (began.elapsed() * PAUSE_PER_READ).clamp(PAUSE_MIN, UNREACHABLE_MAX);
        print(&list, &seen.update(&list), &mut header, out)?;
        let warnings = warnings(&list);
        if warnings != warned {
            warnings.iter().for_each(notice);
            warned = warnings;
        }
        tokio::time::sleep(pause).await;
        (list, began) = read_again(&read).await?;
    }
}

/// Outlasts a restart of the server. Also returns when the successful read began.
async fn read_again<L>(
    read: &impl AsyncFn() -> Result<L, Failure>,
) -> Result<(L, Instant), Failure> {
    let first = Instant::now();
    let mut began = first;
    loop {
        match read().await {
            Err(it) if it.code() == Code::Unreachable && first.elapsed() < UNREACHABLE_MAX => {}
            result => return result.map(|list| (list, began)),
        }
        if began == first {
            notice("connection to the server lost, retrying");
        }
        tokio::time::sleep(PAUSE_MIN).await;
        began = Instant::now();
    }
}

fn print<L: Watched>(
    list: &L,
    events: &[Event],
    header: &mut String,
    out: Output,
) -> Result<(), Failure> {
    match out.format() {
        _ if events.is_empty() => Ok(()),
        Format::Json | Format::Yaml => events.iter().try_for_each(|event| {
            out.item(&Printed {
                r#type: event.change,
                name: &event.name,
                object: event.index.and_then(|index| list.items().get(index)),
            })
        }),
        Format::Name => {
            let mut present = events.iter().filter(|event| event.index.is_some());
            present.try_for_each(|event| out.text(&clean(&event.name)))
        }
        _ => out.text(&rows(&list.table(&out.style()), events, header)),
    }
}

/// The lines of `table` that `events` are about. The header is repeated if the columns have moved.
fn rows(table: &str, events: &[Event], header: &mut String) -> String {
    let lines: Vec<&str> = table.lines().collect();
    let mut text = String::new();
    for event in events {
        let Some(row) = event.index.and_then(|index| lines.get(index + 1)) else {
            text += &format!("{} is no longer in the list\n", clean(&event.name));
            continue;
        };
        if header != lines[0] {
            lines[0].clone_into(header);
            text += &format!("{header}\n");
        }
        text += &format!("{row}\n");
    }
    text
}
