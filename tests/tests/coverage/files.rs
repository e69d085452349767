//! Host lists as people save them.

use node::coverage::hosts::{HOSTS_MAX, parse};
use proto::api::HostListFile;

/// The hosts as `name` or `name=environment`.
fn read_with(content: impl Into<Vec<u8>>, host_column: &str) -> Result<String, String> {
    let file = HostListFile {
        content: content.into(),
        host_column: host_column.to_owned(),
        ..HostListFile::default()
    };
    let hosts = parse(&file)?.hosts.into_iter();
    let hosts = hosts.map(|host| {
        format!("{}={}", host.name, host.environment)
            .trim_end_matches('=')
            .to_owned()
    });
    Ok(hosts.collect::<Vec<_>>().join(" "))
}

fn read(content: impl Into<Vec<u8>>) -> Result<String, String> {
    read_with(content, "")
}

#[test]
fn plain_lists_give_the_same_hosts() {
    for text in [
        "web-1\nweb-2",
        "\u{feff}WEB-1.\r\n\r\n  web-2  \r\nweb-1\r\n",
        "web-1\rweb-2\r",
        "# hosts, by rack\nweb-1 # old, slow\nweb-2\n",
        "Production hosts\n\nHostname\nweb-1\nweb-2\n",
        "\nName\n----\nweb-1\nweb-2\n\n",
        "- web-1\n- web-2\n",
        "\"web-1\",\n\"web-2\",\n",
        "web-1, web-2\n",
        "node/web-1\nnode/web-2\n",
        "web-1:9100\nweb-2:9100\n",
        "10.0.0.1 web-1\n10.0.0.2 web-2\n",
        "web-1,server\nweb-2,gateway\n",
        "NAME    STATUS   ROLES                  AGE\nweb-1   Ready    control-plane,master   9d\nweb-2   Ready    <none>                 9d\n",
    ] {
        assert_eq!(read(text).as_deref(), Ok("web-1 web-2"), "{text:?}");
    }
}

#[test]
fn tables_and_node_lists_give_environments() {
    let csv = "Owner,Host Name,Environment\n\"Ops, Köln\",web-1,Prod\n\"two\n# lines\",web-2,lab\n";
    let utf16: Vec<u8> = format!("\u{feff}{csv}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let latin1: Vec<u8> = csv.chars().map(|c| u8::try_from(c).unwrap()).collect();
    let nodes = r#"{"kind": "List", "items": [
        {"kind": "Node", "metadata": {"name": "web-1", "labels": {"env": "prod"}}},
        {"kind": "Node", "metadata": {"name": "web-2", "labels": {"env": "lab"}}}]}"#;
    for content in [
        csv.as_bytes(),
        &utf16,
        &utf16[2..],
        &latin1,
        nodes.as_bytes(),
        "```csv\nhost,env\nweb-1,ｐｒｏｄ\nweb-2,lab.\n```\n".as_bytes(),
        b"sep=;\nInventory;;\n;;\nhost;load;env\nweb-1;1,5;prod\nweb-2;2,5;lab\nTotal;4;\n",
        b"#TYPE Selected.Object\n\"Name\",\"Env\"\n\"web-1\",\"prod\"\n\"Name\",\"Env\"\n\"web-2\",\"lab\"\n",
        b"#\tfqdn\tenv\n1\tweb-1\tprod\n2\tweb-2\tlab\n",
        b"| host | env |\n|---|---|\n| web-1 | prod |\n| web-2 | lab |\n",
    ] {
        assert_eq!(read(content).as_deref(), Ok("web-1=prod web-2=lab"), "{}", String::from_utf8_lossy(content));
    }
    assert_eq!(
        read("1,prod,web-1\n2,dev,web-2\n").unwrap(),
        "web-1=prod web-2=dev"
    );
}

#[test]
fn what_is_ambiguous_or_broken_is_refused_with_its_place() {
    let foreign = "Rechner;Ort\nweb-1;Nord\nweb-2;Nord\n";
    let too_many: String = (0..=HOSTS_MAX)
        .map(|number| format!("h{number}\n"))
        .collect();
    for (text, reason) in [
        ("", "lists no hosts"),
        ("host,env\n", "lists no hosts"),
        ("web-1\nweb-2 web-3\n", "lines 1 and 2"),
        ("web-1,rack-1\nweb-2,rack-2\n", "cannot tell which column"),
        (foreign, "line 1: `Rechner` may be a header"),
        (
            "host,env\n\n# note\nweb-1,prod\n,prod\n",
            "line 5 has no host name",
        ),
        (
            "host,env\nweb-1,prod\nweb-1,lab\n",
            "line 3: web-1 is listed in both",
        ),
        ("host,note\nweb-1,\"open\nweb-2,x\n", "line 2 opens a quote"),
        ("PK\u{3}\u{4}\0\0", "save a spreadsheet as CSV"),
        (
            r#"{"items": [{"kind": "Pod", "metadata": {"name": "a"}}]}"#,
            "item 1 is a `Pod`",
        ),
        (r#"{"items": ["#, "line 1"),
        (&too_many, "more than 100,000 hosts"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(reason), "{reason}: {error}");
    }
    assert_eq!(read_with(foreign, "rechner").unwrap(), "web-1 web-2");
    assert_eq!(
        read_with("web-1,rack-1\nweb-2,rack-2\n", "1").unwrap(),
        "web-1 web-2"
    );
}
