//! A download server with archives in the shape of upstream's releases.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, RwLock};

use serde_json::{Value, json};

use crate::peers::Home;

/// It redirects `/trusted/moved/PATH` to `/PATH`, and ends with the test's process.
pub struct Mirror {
    pub address: SocketAddr,
    /// While it is locked for writing, downloads stop after 55%.
    pub pause: RwLock<()>,
    /// That many of the next downloads end after 55%.
    pub breaks: Mutex<u32>,
    /// What a request's head must have.
    pub required: Mutex<String>,
    files: Mutex<HashMap<String, Vec<u8>>>,
    requested: Mutex<Vec<String>>,
}

impl Mirror {
    pub fn start() -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mirror = Arc::new(Mirror {
            address: listener.local_addr().unwrap(),
            pause: RwLock::default(),
            breaks: Mutex::default(),
            required: Mutex::default(),
            files: Mutex::default(),
            requested: Mutex::default(),
        });
        let server = mirror.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let _killed = server.send(&stream);
            }
        });
        mirror
    }

    fn send(&self, mut stream: &TcpStream) -> std::io::Result<()> {
        let lines = BufReader::new(stream).lines().map_while(Result::ok);
        let head: String = lines.take_while(|line| !line.is_empty()).collect();
        let Some(path) = head.split(' ').nth(1) else {
            return Ok(());
        };
        self.requested.lock().unwrap().push(path.to_owned());
        if !head.contains(&*self.required.lock().unwrap()) {
            return write!(
                stream,
                "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n"
            );
        }
        if let Some(target) = path.strip_prefix("/trusted/moved") {
            return write!(
                stream,
                "HTTP/1.1 302 Found\r\nLocation: {target}\r\nContent-Length: 0\r\n\r\n"
            );
        }
        let Some(body) = self.files.lock().unwrap().get(path).cloned() else {
            return write!(
                stream,
                "HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n"
            );
        };
        let (first, rest) = body.split_at(body.len() * 55 / 100);
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n",
            body.len()
        )?;
        stream.write_all(first)?;
        drop(self.pause.read());

        let mut breaks = self.breaks.lock().unwrap();
        if *breaks > 0 {
            *breaks -= 1;
            return Ok(());
        }
        stream.write_all(rest)
    }

    /// Returns the `collector` of a role that names this file.
    pub fn publish(&self, version: &str, path: &str, body: Vec<u8>) -> Value {
        let package = json!({
            "os": "linux",
            "arch": std::env::consts::ARCH,
            "url": format!("http://{}{path}", self.address),
            "sha256": hex::encode(ring::digest::digest(&ring::digest::SHA256, &body)),
        });
        let target = path.trim_start_matches("/trusted/moved");
        self.files.lock().unwrap().insert(target.to_owned(), body);
        json!({"version": version, "packages": [package]})
    }

    /// Every download gets a 503 from now on.
    pub fn fail(&self) {
        self.files.lock().unwrap().clear();
    }

    pub fn requested(&self) -> Vec<String> {
        self.requested.lock().unwrap().clone()
    }
}

/// An archive whose collector is a script around a real one, which keeps port 8888 free while the Supervisor bootstraps.
/// `fault` is a command that runs before each start on the family's config.
pub fn archive(collector: &Path, fault: &str) -> Vec<u8> {
    archive_with(collector, "", fault)
}

/// As [`archive`], with a command that runs `first` on every call.
pub fn archive_with(collector: &Path, first: &str, fault: &str) -> Vec<u8> {
    let script = format!(
        r#"#!/bin/bash
{first}
if [[ $1 == --config ]] && grep -qs METRICS_PORT "$2"; then
    for it; do shift; [[ $it == *metrics.level=none ]] || set -- "$@" "$it"; done
    {fault}
fi
exec {collector:?} "$@"
"#
    );
    let home = Home::new();
    std::fs::write(home.path().join("collector.sh"), script).unwrap();
    std::fs::write(home.path().join("README.md"), "A collector").unwrap();
    let mut tar = Command::new("tar");
    let packed = tar
        .current_dir(home.path())
        .args(["-czf", "-", "README.md", "collector.sh"])
        .output()
        .unwrap();
    assert!(packed.status.success(), "{packed:?}");
    packed.stdout
}
