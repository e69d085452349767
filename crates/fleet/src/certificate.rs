//! The Merkle tree of a convergence certificate, as in RFC 6962.

/// A leaf or node hash.
pub type Hash = [u8; 32];

/// Tree arithmetic over a hash function, which hashes the concatenation of its parts.
#[derive(Clone, Copy)]
pub struct Merkle(pub fn(&[&[u8]]) -> Hash);

impl Merkle {
    pub fn leaf(self, data: &[u8]) -> Hash {
        self.0(&[&[0], data])
    }

    pub fn node(self, left: &Hash, right: &Hash) -> Hash {
        self.0(&[&[1], left, right])
    }

    pub fn root(self, leaves: &[Hash]) -> Hash {
        match leaves {
            [] => self.0(&[]),
            [only] => *only,
            _ => {
                let (left, right) = leaves.split_at(left_size(leaves.len()));
                self.node(&self.root(left), &self.root(right))
            }
        }
    }

    /// The siblings between a leaf and the root, lowest first.
    pub fn path(self, leaves: &[Hash], index: usize) -> Vec<Hash> {
        if leaves.len() < 2 {
            return Vec::new();
        }
        let (left, right) = leaves.split_at(left_size(leaves.len()));
        let (mut path, sibling) = match index.checked_sub(left.len()) {
            None => (self.path(left, index), right),
            Some(index) => (self.path(right, index), left),
        };
        path.push(self.root(sibling));
        path
    }

    /// The root that a path leads to. None: it is not a path of this index in a tree of this size.
    pub fn root_from(self, leaf: Hash, index: usize, size: usize, path: &[Hash]) -> Option<Hash> {
        if size < 2 {
            return (index < size && path.is_empty()).then_some(leaf);
        }
        let (sibling, below) = path.split_last()?;
        let left = left_size(size);
        Some(match index.checked_sub(left) {
            None => self.node(&self.root_from(leaf, index, left, below)?, sibling),
            Some(index) => self.node(sibling, &self.root_from(leaf, index, size - left, below)?),
        })
    }
}

/// The largest power of two below `size`, which is at least 2.
fn left_size(size: usize) -> usize {
    1 << (size - 1).ilog2()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TREE: Merkle = Merkle(|parts| *blake3::hash(&parts.concat()).as_bytes());

    #[test]
    fn a_path_proves_its_own_leaf_and_position_only() {
        for size in 1..=33u8 {
            let leaves: Vec<Hash> = (0..size).map(|n| TREE.leaf(&[n])).collect();
            let (root, size) = (Some(TREE.root(&leaves)), leaves.len());
            for (index, leaf) in leaves.iter().enumerate() {
                let path = TREE.path(&leaves, index);
                assert_eq!(TREE.root_from(*leaf, index, size, &path), root);
                assert_ne!(
                    TREE.root_from(TREE.leaf(b"other"), index, size, &path),
                    root
                );
                assert_ne!(TREE.root_from(*leaf, index + 1, size, &path), root);
                assert_ne!(Some(TREE.root(&leaves[..index])), root);
            }
        }
    }
}
