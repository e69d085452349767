//! Embeds every file of `recipes`, so that a new recipe needs no code.

use std::path::Path;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=recipes");
    let mut texts = Vec::new();
    for entry in std::fs::read_dir("recipes")? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "yaml") {
            texts.push(std::fs::read_to_string(path)?);
        }
    }
    texts.sort();
    let list = Path::new(&std::env::var("OUT_DIR")?).join("recipes.rs");
    Ok(std::fs::write(list, format!("&{texts:?}"))?)
}
