//! The committed fuzz corpus, replayed without a fuzzer. Add the input of each finding to it.

#[path = "../../fuzz/checks/manifest.rs"]
mod manifest_target;
#[path = "../../fuzz/checks/redact.rs"]
mod redact_target;
#[path = "../../fuzz/checks/selector.rs"]
mod selector_target;

use gateway::fuzzing;

#[test]
fn every_input_passes_the_checks_of_its_target() {
    let corpus = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/fuzz/corpus"));
    for target in corpus.unwrap().map(Result::unwrap) {
        for input in target.path().read_dir().unwrap().map(Result::unwrap) {
            println!("{}", input.path().display());
            let bytes = std::fs::read(input.path()).unwrap();
            let text = String::from_utf8_lossy(&bytes);
            match target.file_name().to_str().unwrap() {
                "gzip" => fuzzing::fuzz_gzip(&bytes),
                "opamp" => fuzzing::fuzz_opamp(&bytes),
                "otlp" => fuzzing::fuzz_otlp(&bytes),
                "ws" => fuzzing::fuzz_ws(&bytes),
                "manifest" => manifest_target::check(&text),
                "redact" => redact_target::check(&text),
                "selector" => selector_target::check(&text),
                other => panic!("no checks for the target {other}"),
            }
        }
    }
}
