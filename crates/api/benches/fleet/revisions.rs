//! Ages a data directory: each family gets further revisions, and a completed rollout for each.
//!
//! They are copies of its stable revision and its last rollout, with a change to each role's own config.

use std::path::Path;

use node::Node;
use partition::control::{Documents, files};
use partition::ledger::{entry, now_ms, put_any, table};
use primitives::digest::Digest;
use proto::store::{Family, Revision, RevisionState, Rollout, Write};

const FAMILIES_PER_ENTRY: usize = 50;

pub async fn run(directory: &Path, added: usize) -> serde_json::Value {
    let node = Node::standalone(directory).await.expect("it opens");
    let names = Vec::from_iter(node.control.read().families.keys().cloned());
    for _ in 0..added {
        for names in names.chunks(FAMILIES_PER_ENTRY) {
            let (documents, mut writes) = (node.control.shared(), vec![]);
            for name in names {
                add(&documents, name, &mut writes).expect("every family has completed a rollout");
            }
            node.control_ledger
                .propose(entry(writes, vec![]))
                .await
                .expect("it is stored");
        }
    }
    let rollouts = node.control.read().rollouts.summaries().count();
    node.stop().await;
    serde_json::json!({"rollouts": rollouts})
}

fn add(documents: &Documents, name: &str, writes: &mut Vec<Write>) -> Option<()> {
    let stable = documents.stable_revision(name)?;
    let number = documents.revisions.summaries(name).next_back()?.number + 1;
    let hash = Digest::of("bench", &[&stable.hash]);
    let mut next = Revision {
        number,
        hash: hash.as_bytes().to_vec(),
        ..stable.clone()
    };
    next.composition.as_mut()?.original = 0;
    for role in &mut next.roles {
        let own = role
            .config
            .values_mut()
            .find(|it| files::text(it).starts_with("# edition"))?;
        let text = format!(
            "# edition {number}\n{}",
            files::text(own).split_once('\n')?.1
        );
        *own = files::of(&text, &own.content_type);
    }
    documents.put_revision(
        Revision {
            state: RevisionState::Superseded.into(),
            ..stable.clone()
        },
        writes,
    );
    documents.put_revision(next, writes);
    let rollout = Rollout {
        id: format!("ro-{:011x}-{hash:.6}", now_ms()),
        from: stable.number,
        to: number,
        ..Rollout::clone(&documents.of_family(name).next()?.value)
    };
    let family = Family {
        stable: number,
        target: number,
        latest: number,
        ..Family::clone(&documents.head(name)?.value)
    };
    writes.extend([
        put_any(table::ROLLOUT, &*rollout.id, &rollout),
        put_any(table::FAMILY, name, &family),
    ]);
    Some(())
}
