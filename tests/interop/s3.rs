//! Backup to and restore from SeaweedFS. `scripts/tool weed` installs it.

use std::net::SocketAddr;
use std::process::Command;

use proto::opamp::ComponentHealth;
use serde_json::{Value, json};
use system_tests::cli::Output;
use system_tests::raw::{Http, Script, healthy};
use system_tests::scene::PATIENCE;
use system_tests::server::{Server, binary, free_address};
use system_tests::wait::{eventually_blocking, holds};

use crate::daemon::Daemon;
use crate::peers::Home;

struct Storage {
    address: SocketAddr,
    access_key: String,
    secret_key: String,
    _process: Daemon,
    home: Home,
}

fn random() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}

impl Storage {
    fn start() -> Self {
        let (home, address) = (Home::new(), free_address());
        let (access_key, secret_key) = (random(), random());
        let credentials = json!([{"accessKey": access_key, "secretKey": secret_key}]);
        // An admin's first write creates the bucket.
        let identity = json!({"name": "test", "credentials": credentials, "actions": ["Admin"]});
        let config = json!({"identities": [identity]}).to_string();
        std::fs::write(home.path().join("s3.json"), config).unwrap();
        let mut weed = Command::new("weed");
        weed.args(["server", "-dir=.", "-s3", "-s3.config=s3.json"]);
        weed.args(["-master.telemetry=false", "-s3.port.iceberg=0"]);
        weed.args(["-master.volumeSizeLimitMB=64", "-volume.max=32"]);
        weed.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
        for option in ["ip", "ip.bind", "s3.ip.bind"] {
            weed.arg(format!("-{option}={}", address.ip()));
        }
        weed.arg(format!("-s3.port={}", address.port()));
        for part in ["master", "volume", "filer"] {
            weed.arg(format!("-{part}.port={}", free_address().port()));
        }
        for part in ["master", "volume", "filer", "s3"] {
            weed.arg(format!("-{part}.port.grpc={}", free_address().port()));
        }
        Storage {
            address,
            access_key,
            secret_key,
            _process: Daemon::start(&mut weed, home.path(), address),
            home,
        }
    }

    /// Runs `muster` with nothing of the caller's environment, so that it can reach only this server.
    fn muster_with(&self, secret_key: &str, server: &Server, command: &str) -> Output {
        let output = Command::new(binary())
            .args(command.split(' '))
            .current_dir(self.home.path())
            .env_clear()
            .env("MUSTER_SERVER", server.api_url())
            .env("TMPDIR", self.home.directory("staging"))
            .env("AWS_ENDPOINT_URL", format!("http://{}", self.address))
            .env("AWS_ALLOW_HTTP", "true")
            .env("AWS_ACCESS_KEY_ID", format!("{}\n", self.access_key))
            .env("AWS_SECRET_ACCESS_KEY", secret_key)
            .output()
            .unwrap();
        Output {
            code: output.status.code().unwrap(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

/// Each agent adds about 450 KiB that does not compress.
async fn add_large_agents(server: &Server, agents: usize) {
    let mut http = Http::connect(server.opamp).await;
    for n in 0..agents {
        let component = ComponentHealth {
            status: std::iter::repeat_with(random).take(28_000).collect(),
            ..healthy()
        };
        let mut message = Script::new(&format!("large-{n}")).full();
        message.health = Some(ComponentHealth {
            component_health_map: [("a".to_owned(), component)].into(),
            ..healthy()
        });
        http.ask(&message).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_backups_are_uploaded_pruned_and_restored() {
    let storage = Storage::start();
    let mut server = Server::start(&[]);
    server.cli().ok(&["tokens", "create", "before-the-backup"]);
    std::fs::write(storage.home.path().join("key"), random() + &random()).unwrap();
    let run = |command: &str| storage.muster_with(&storage.secret_key, &server, command);
    let expect = |code: i32, command: &str| {
        let output = run(command);
        assert_eq!(output.code, code, "{command}: {output:?}");
        output.stdout
    };

    // The S3 port opens before the storage behind it is ready.
    eventually_blocking(PATIENCE, "the first backup", || {
        let output = run("backup s3://backups/daily/manual.bak");
        holds(output.code == 0, output)
    });
    expect(4, "backup s3://backups/daily/manual.bak");
    expect(3, "backup verify s3://backups/daily/missing.bak");
    expect(2, "backup s3://backups/daily --keep 1");
    let denied = storage.muster_with(&random(), &server, "backup s3://backups/daily/");
    assert_eq!(denied.code, 6, "{denied:?}");

    let dated =
        |place: &str, year: u32| format!("s3://backups/{place}/muster-{year}0101T000000Z.bak");
    let (oldest, older) = (dated("daily", 2001), dated("daily", 2002));
    let elsewhere = [dated("daily/nested", 2000), dated("daily-2", 2000)];
    for url in [&oldest, &older].into_iter().chain(&elsewhere) {
        expect(0, &format!("backup {url}"));
    }
    add_large_agents(&server, 24).await;
    let made = expect(
        0,
        "backup s3://backups/daily/ --keep 2 --key-file key -o json",
    );
    let made: Value = serde_json::from_str(&made).unwrap();
    assert!(made["bytes"].as_u64() > Some(8 << 20), "one part: {made}");
    let newest = made["url"].as_str().unwrap();
    expect(3, &format!("backup verify {oldest}"));
    let manual = "s3://backups/daily/manual.bak".to_owned();
    for url in [&older, &manual].into_iter().chain(&elsewhere) {
        expect(0, &format!("backup verify {url}"));
    }
    expect(1, &format!("backup verify {newest}"));

    expect(3, &format!("restore {oldest} --data-dir restored"));
    expect(
        0,
        &format!("restore {newest} --key-file key --data-dir restored"),
    );
    let staged = std::fs::read_dir(storage.home.directory("staging")).unwrap();
    assert_eq!(staged.count(), 0, "temporary copies are removed");
    server.stop();
    std::fs::remove_dir_all(&server.data).unwrap();
    std::fs::rename(storage.home.path().join("restored"), &server.data).unwrap();
    server.again();
    let tokens = server.cli().ok(&["tokens", "list"]);
    assert!(tokens.contains("before-the-backup"), "{tokens}");
    let agents = server.cli().json(&["agents", "list"]);
    assert_eq!(agents["agents"].as_array().unwrap().len(), 24);
}
