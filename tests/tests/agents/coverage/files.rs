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
        "Server Name\nweb-1\nweb-2\n",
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
    let nodes = r#"{"kind": "List", "items": [
        {"kind": "Node", "metadata": {"name": "web-1", "labels": {"env": "prod"}}},
        {"kind": "Node", "metadata": {"name": "web-2", "labels": {"env": "lab"}}}]}"#;
    for content in [
        csv.as_bytes(),
        &utf16,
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
fn quotes_in_a_note_or_a_title_lose_no_host() {
    for text in [
        "| host  | note     | env  |\n| web-1 | \"legacy  | prod |\n| web-2 | rack 19\" | lab  |\n",
        " host  | note        | env\n-------+------+---\n web-1 | \"blue\" pool | prod\n web-2 | \"old | lab\n(2 rows)\n",
        "host, env, note\nweb-1, prod, \"\nweb-2, lab, \"\n",
        "host, note, env\nweb-1, \"old, slow\", prod\nweb-2, new, lab\n",
        "host,note,env\nweb-1,\"two\nlines\",prod\nweb-2,,lab\n",
        "host,note,env\n\"web-1\",\"a, \\\"b\\\"\",\"prod\"\n\"web-2\",\"c\",\"lab\"\n",
        "\"Prod\" servers\nhost,env\nweb-1,prod\nweb-2,\"lab\" # old\n",
    ] {
        assert_eq!(
            read(text).as_deref(),
            Ok("web-1=prod web-2=lab"),
            "{text:?}"
        );
    }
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
        (
            "host,note\nweb-1,\"open\nweb-2,x\n",
            "line 2: a quote is never closed",
        ),
        ("PK\u{3}\u{4}\0\0", "a spreadsheet as CSV"),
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
    assert_eq!(
        read(b"host,site\nweb-1,K\xf6ln\n").unwrap_err(),
        "line 2 is not valid UTF-8: save the file as UTF-8"
    );
    assert_eq!(read_with(foreign, "rechner").unwrap(), "web-1 web-2");
    assert_eq!(
        read_with("web-1,rack-1\nweb-2,rack-2\n", "1").unwrap(),
        "web-1 web-2"
    );
}

#[test]
fn the_output_of_common_tools_is_read_whole() {
    for (text, hosts) in [
        (
            "control-plane worker-a worker2",
            "control-plane worker-a worker2",
        ),
        (
            "a.ec2.internal\tb.ec2.internal\nc.ec2.internal\n",
            "a.ec2.internal b.ec2.internal c.ec2.internal",
        ),
        ("[\n  \"web-1\",\n  \"db\"\n]\n", "web-1 db"),
        (
            "web-1\tprod\nweb-2\tprod\ndb-1\t\\N\n",
            "web-1=prod web-2=prod db-1",
        ),
        ("host,env\nweb-1,NULL\nweb-2,None\n", "web-1 web-2"),
        (
            " hostname | env \n---------+-----\n web-1 | prod\n db-1 | lab\n(2 rows)\n\n",
            "web-1=prod db-1=lab",
        ),
        (" hostname\n----------\n web-1\n(1 row)\n", "web-1"),
        (
            "+------+\n| host |\n+------+\n| db-1 |\n+------+\n1 row in set (0.00 sec)\n",
            "db-1",
        ),
        ("  hosts (2):\n    web-1\n    db\n", "web-1 db"),
        ("\"Ticket\",\"Host\"\n\"#4711\",\"web-1\"\n", "web-1"),
        ("host,env\n#web-0,prod\nweb-1,prod\n", "web-1=prod"),
        ("owner,host\n# ops,web-0\n//#1,web-0\nops,web-1\n", "web-1"),
        (
            "10.0.0.1 web-1\n#10.0.0.2 web-2\n# old racks\n10.0.0.3 web-3\n",
            "web-1 web-3",
        ),
        ("10.0.0.1 web-1\n", "web-1"),
        (
            "// exported today\n[\"web-1\",\"web-2\",\"db-1\"]",
            "web-1 web-2 db-1",
        ),
        ("alpha\nserver\nbeta\n", "alpha server beta"),
        ("bastion\nweb-1\nweb-2\n", "bastion web-1 web-2"),
        (
            "Name,Hostname,FQDN\nshop,web-1,web-1.example.com\n",
            "web-1",
        ),
        ("host,service\nweb-1,nginx\nweb-1,redis\n", "web-1"),
        ("host,env,note\nweb-1,prod,old, slow\n", "web-1=prod"),
        (
            "n-1   Ready   master   9d\nn-2   Ready   worker   9d\n",
            "n-1 n-2",
        ),
    ] {
        assert_eq!(read(text).as_deref(), Ok(hosts), "{text:?}");
    }
}

#[test]
fn a_layout_that_could_hide_or_invent_hosts_is_refused_with_the_fix() {
    let machines =
        "VM,DNS Name,Host\nweb-1,web-1.example.com,esx-1\nweb-2,web-2.example.com,esx-2\n";
    for (text, reason) in [
        (
            "Ticket,Hostname\n#4711,web-1\nCHG-2,web-2\n",
            "line 2 starts with #",
        ),
        (
            "Ticket  Host\n#4711   web-1\nCHG-2   web-2\n",
            "line 2 starts with #",
        ),
        ("host,env\nweb-1,prod\n#N/A,prod\n", "line 3 starts with #"),
        (
            "-[ RECORD 1 ]---\nhostname | web-1\nenvironment | prod\n",
            "--csv",
        ),
        ("hostname|web-1\nenvironment|prod\n", "the name of a field"),
        (
            "Name : web-1\nOS : linux\n\nName : web-2\nOS : linux\n",
            "the name of a field",
        ),
        (
            "db-1\nhostname\nweb-1\n",
            "line 2: `hostname` is the name of a field",
        ),
        ("RESERVATIONS\t1\tr-1\nINSTANCES\ti-1\tweb-1\n", "--query"),
        (machines, "`Host` and `DNS Name` could both hold the hosts"),
        (
            "Name,Private IP DNS name\nshop,web-1.internal\n",
            "--host-column",
        ),
        ("Name,Instance ID\nshop,i-1\nshop,i-2\n", "--host-column"),
        ("Asset\nweb-1\nweb-2\n", "line 1: `Asset` may be a header"),
        (
            "web-1\nStaging\nweb-2\n",
            "line 2: `Staging` may be a heading",
        ),
        (
            "web-1\nweb-2\n\nDatabases\ndb-1\n",
            "line 4: `Databases` may be a heading",
        ),
        ("WEB-1\nprod\nWEB-2\n", "line 2: `prod` may be a heading"),
        ("Asset\nalpha\nbeta\n", "line 1: `Asset` may be a header"),
        ("[web]\nweb-1\n\n[db]\ndb-1\n", "--list-hosts"),
        ("all:\n  hosts:\n    web-1: {}\n", "--list-hosts"),
        (
            "name,host_name\nweb-1,web-1\nweb-2,\n",
            "--host-column name",
        ),
        ("Hosts: web-1, web-2\n", "cannot tell which column"),
        ("web-1\nweb-2\nHosts retired\nweb-3\n", "lines 1 and 3"),
        (
            "host,env\nweb-1,prod\nenv,host\nlab,web-2\n",
            "line 3: `env` is the name of a field",
        ),
        (
            "Guest Name,Host\nweb-1,esx-1\nweb-2,esx-2\n",
            "--host-column",
        ),
        ("Name : web-1\nOS : linux\n", "the name of a field"),
        (
            "\"host\",\"env\"\n\"#N/A\",\"prod\"\n",
            "line 2 has no host name",
        ),
        ("web-1\nNone\n", "line 2 has no host name"),
        ("No resources found\n", "cannot tell which column"),
        ("web-1\tbastion\ndb-1\tmail\n", "cannot tell which column"),
        ("alpha,rack-1\nbeta,rack-2\n", "cannot tell which column"),
        ("web-1,web-2\nweb-3\nweb-4\n", "lines 1 and 2"),
        ("hosts\nweb-1 web-2\nweb-3\n", "lines 1 and 2"),
        ("owner,host\nops, berlin,web-1\n", "lines 1 and 2"),
        (
            "host,note\nweb-1,\"a\nweb-2,\"b\nweb-3,c\n",
            "line 2: text follows a closing quote",
        ),
        (
            " hostname\n----\n web-1\n(3 rows)\n",
            "the footer counts 3 rows",
        ),
        ("[[\"web-1\", \"prod\"]]", "nested array"),
        ("[\"web-1\", null]", "item 2 has no host name"),
        (
            r#"{"items": [{"metadata": {"name": "a"}}], "kind": "PodList"}"#,
            "`PodList`",
        ),
    ] {
        let error = read(text).expect_err(text);
        assert!(error.contains(reason), "{text:?}: {error}");
    }
    assert_eq!(read_with(machines, "VM").unwrap(), "web-1 web-2");
}

#[test]
fn thousands_of_columns_are_refused_at_once() {
    let text = "word  ".repeat(20_000) + &"\nweb-1  prod".repeat(20_000);
    assert!(read(text).unwrap_err().contains("more than 500 columns"));
}
