//! Encodes rows by column, which compresses to half the size and is read without allocating for each row.

use proto::store::{LeakColumns, LeakRow};

const NUMBERS: usize = 12;

/// In the stored order.
fn numbers(row: &LeakRow) -> [u64; NUMBERS] {
    let [family, team, counts] =
        [row.family.len(), row.team.len(), row.counts.len()].map(|it| it as u64);
    let [counter, kind, gap] = [row.counter, row.kind.cast_unsigned(), row.gap].map(u64::from);
    [
        family,
        team,
        counts,
        counter,
        kind,
        gap,
        row.from_s,
        row.to_s,
        row.agent_ms,
        row.spans,
        row.points,
        row.logs,
    ]
}

pub fn encode(rows: &[LeakRow]) -> LeakColumns {
    let all = Vec::from_iter(rows.iter().map(numbers));
    let least = Vec::from_iter(
        (0..NUMBERS).map(|column| all.iter().map(|it| it[column]).min().unwrap_or(0)),
    );
    let planes = |(column, least): (usize, &u64)| {
        let values = all.iter().map(|it| it[column] - least);
        let bits = u64::BITS - values.clone().max().unwrap_or(0).leading_zeros();
        (0..bits)
            .step_by(8)
            .flat_map(|shift| values.clone().map(move |it| (it >> shift) as u8))
            .collect()
    };
    LeakColumns {
        rows: rows.len() as u64,
        families: rows.iter().map(|it| &*it.family).collect(),
        teams: rows.iter().map(|it| &*it.team).collect(),
        counts: rows.iter().flat_map(|it| it.counts.clone()).collect(),
        numbers: least.iter().enumerate().map(planes).collect(),
        least,
    }
}

/// `None` if the columns do not fit each other.
pub fn decode(columns: &LeakColumns, mut visit: impl FnMut(&LeakRow)) -> Option<()> {
    let mut all =
        vec![*columns.least.first_chunk::<NUMBERS>()?; usize::try_from(columns.rows).ok()?];
    for (column, planes) in columns.numbers.get(..NUMBERS)?.iter().enumerate() {
        for (shift, plane) in (0..u64::BITS)
            .step_by(8)
            .zip(planes.chunks(all.len().max(1)))
        {
            for (numbers, byte) in all.iter_mut().zip(plane) {
                numbers[column] = numbers[column].wrapping_add(u64::from(*byte) << shift);
            }
        }
    }
    let (mut families, mut teams, mut all_counts) =
        (&*columns.families, &*columns.teams, &columns.counts[..]);
    let mut row = LeakRow::default();
    for [family, team, counts, counter, kind, gap, rest @ ..] in all {
        take(&mut families, family)?.clone_into(&mut row.family);
        take(&mut teams, team)?.clone_into(&mut row.team);
        all_counts
            .split_off(..counts as usize)?
            .clone_into(&mut row.counts);
        (row.counter, row.kind, row.gap) = (counter as u32, kind as i32, gap as u32);
        [
            row.from_s,
            row.to_s,
            row.agent_ms,
            row.spans,
            row.points,
            row.logs,
        ] = rest;
        visit(&row);
    }
    Some(())
}

fn take<'a>(text: &mut &'a str, bytes: u64) -> Option<&'a str> {
    let taken;
    (taken, *text) = text.split_at_checked(bytes as usize)?;
    Some(taken)
}

#[cfg(test)]
mod tests {
    use proto::store::LeakCount;

    use super::*;

    #[test]
    fn rows_come_back_from_columns_whose_order_is_frozen() {
        let first = LeakRow {
            family: "a".into(),
            team: "é".into(),
            counts: vec![LeakCount::default(); 3],
            counter: 4,
            kind: 5,
            gap: 6,
            from_s: 7,
            to_s: 8,
            agent_ms: 9,
            spans: 10,
            points: 11,
            logs: 12,
        };
        let rows = [
            first.clone(),
            LeakRow {
                family: "web".into(),
                points: u64::MAX,
                logs: 12 + 0x0102,
                ..first
            },
        ];
        let (columns, mut decoded) = (encode(&rows), vec![]);
        assert_eq!(columns.least, Vec::from_iter(1..=12));
        assert_eq!(columns.numbers[11], [0, 2, 0, 1]);
        decode(&columns, |it| decoded.push(it.clone())).unwrap();
        assert_eq!(decoded, rows);
        assert_eq!(
            decode(
                &LeakColumns {
                    families: "a".into(),
                    ..columns
                },
                |_| {}
            ),
            None
        );
    }
}
