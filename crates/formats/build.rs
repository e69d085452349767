//! Embeds every file of `recipes` and `recipes/parts`, so that a new recipe needs no code.

use std::error::Error;
use std::fs;
use std::path::Path;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=recipes");
    let out = std::env::var("OUT_DIR")?;

    let recipes = Vec::from_iter(yaml_files("recipes")?.into_iter().map(|(_, text)| text));
    fs::write(Path::new(&out).join("recipes.rs"), format!("&{recipes:?}"))?;

    let parts = yaml_files("recipes/parts")?;
    fs::write(Path::new(&out).join("parts.rs"), format!("&{parts:?}"))?;
    Ok(())
}

/// Each file's name without its extension, and its text.
fn yaml_files(directory: &str) -> Result<Vec<(String, String)>, Box<dyn Error>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "yaml") {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            files.push((name.into_owned(), fs::read_to_string(&path)?));
        }
    }

    files.sort();
    Ok(files)
}
