//! The typed API, called with curl as protobuf JSON.

mod authoring;
mod fuzz_corpus;
mod json;
mod limits;
mod listeners;
mod lists;
mod manifests;
mod rollouts;
mod watches;

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};
use system_tests::raw::{Http, Script};
use system_tests::server::Server;

struct Client {
    api: SocketAddr,
    token: String,
}

impl Client {
    fn of(server: &Server) -> Self {
        let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap_or_default();
        Client {
            api: server.api,
            token: token.trim().to_owned(),
        }
    }

    /// A new operator whose token is named after its role.
    fn with_role(&self, role: &str) -> Self {
        let token = json!({"name": role, "kind": "operator", "role": role});
        let created = self.ok("AdminService/CreateToken", &token);
        Client {
            api: self.api,
            token: created["secret"].as_str().unwrap().to_owned(),
        }
    }

    fn curl(&self, method: &str, content_type: &str, body: &str) -> Command {
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--no-buffer",
            "--noproxy",
            "*",
            "--max-time",
            "120",
            "--data-binary",
            body,
        ])
        .args(["--header", &format!("content-type: {content_type}")])
        .args(["--header", &format!("authorization: Bearer {}", self.token)])
        .arg(format!("http://{}/muster.v1.{method}", self.api));
        curl
    }

    /// The HTTP status and the body.
    fn post(&self, method: &str, content_type: &str, body: &str) -> (u16, Value) {
        let output = self
            .curl(method, content_type, body)
            .args(["--write-out", "%{http_code}"])
            .output();
        let text = String::from_utf8(output.unwrap().stdout).unwrap();
        let (body, status) = text.rsplit_once('\n').expect(&text);
        (
            status.parse().unwrap(),
            serde_json::from_str(body).expect(body),
        )
    }

    fn call(&self, method: &str, request: &Value) -> (u16, Value) {
        self.post(method, "application/json", &request.to_string())
    }

    #[track_caller]
    fn ok(&self, method: &str, request: &Value) -> Value {
        let (status, body) = self.call(method, request);
        assert_eq!(status, 200, "{method}: {body}");
        body
    }

    /// The HTTP status and the reason of the error's `ErrorInfo`.
    fn refusal(&self, method: &str, request: &Value) -> (u16, String) {
        let (status, body) = self.call(method, request);
        (
            status,
            body["details"][0]["reason"]
                .as_str()
                .unwrap_or_default()
                .to_owned(),
        )
    }

    fn apply(&self, yaml: &str) -> Value {
        self.ok(
            "FamilyService/Apply",
            &json!({"manifests": [{"yaml": yaml}]}),
        )
    }

    fn watch(&self, method: &str, request: &Value) -> Watch {
        let mut curl = self.curl(method, "application/json", &request.to_string());
        let mut curl = curl
            .args(["--dump-header", "-"])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(curl.stdout.take().unwrap()).lines();
        let mut watch = Watch { curl, lines };
        // The watch has begun once its headers are here.
        while !watch.lines.next().unwrap().unwrap().is_empty() {}
        watch
    }
}

struct Watch {
    curl: Child,
    lines: std::io::Lines<BufReader<ChildStdout>>,
}

impl Watch {
    fn next(&mut self) -> Value {
        serde_json::from_str(&self.lines.next().expect("the watch has ended").unwrap()).unwrap()
    }

    fn until(&mut self, is_reached: impl Fn(&Value) -> bool) {
        while !is_reached(&self.next()["result"]) {}
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.curl.kill();
        let _ = self.curl.wait();
    }
}

async fn enrol(server: &Server, mut agent: Script) {
    Http::connect(server.opamp).await.ask(&agent.full()).await;
}

/// One field of each item of a list.
fn column(list: &Value, field: &str) -> Vec<Value> {
    list.as_array()
        .unwrap()
        .iter()
        .map(|item| item[field].clone())
        .collect()
}
