//! Muster behind load balancers, and with identity providers and object stores as they really behave.

mod providers;
mod storage;
mod tokens;
mod watches;

use std::fs::File;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use system_tests::cli::{Cli, Output};
use system_tests::server::{Server, binary};
use system_tests::wait::{SOON, eventually_blocking, holds};
use tempfile::TempDir;

/// A `muster` command that runs beside the test, with an empty home and none of the caller's environment.
struct Running {
    child: Child,
    home: TempDir,
}

impl Running {
    fn start(server: &str, environment: &[(&str, &str)], args: &[&str]) -> Self {
        let home = tempfile::tempdir().unwrap();
        let file = |name: &str| File::create(home.path().join(name)).unwrap();
        let child = Command::new(binary())
            .args(args)
            .env_clear()
            .env("HOME", home.path())
            .env("MUSTER_SERVER", server)
            .envs(environment.iter().copied())
            .stdin(Stdio::null())
            .stdout(file("stdout"))
            .stderr(file("stderr"))
            .spawn()
            .unwrap();
        Running { child, home }
    }

    fn read(&self, stream: &str) -> String {
        std::fs::read_to_string(self.home.path().join(stream)).unwrap()
    }

    fn prints(&self, stream: &str, text: &str) {
        eventually_blocking(SOON, text, || {
            let seen = (self.read("stdout"), self.read("stderr"));
            holds(self.read(stream).contains(text), seen)
        });
    }

    fn ended(mut self) -> Output {
        let status = eventually_blocking(SOON, "the command to end", || {
            self.child
                .try_wait()
                .unwrap()
                .ok_or_else(|| self.read("stderr"))
        });
        Output {
            code: status.code().unwrap(),
            stdout: self.read("stdout"),
            stderr: self.read("stderr"),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Serves a stand-in on loopback until the test's runtime ends. The runtime needs worker threads.
async fn serve(router: axum::Router) -> SocketAddr {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, router).into_future());
    address
}

fn admin(server: &Server) -> Cli {
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    server.cli().with_token(token.trim())
}
