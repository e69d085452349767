"""Real nodes, each with its own containerd, kubelet and kube-proxy, and their local volumes."""

import json
import os
import subprocess
from pathlib import Path

from common import Json, attempt, eventually, run
from images import COMPLETE
from network import HOST, PODS, ip

NODES = ("node-a", "node-b", "node-c", "node-d")
# The last node takes only pods that tolerate this.
SPARE_TAINT = {"key": "spare", "value": "true", "effect": "NoExecute"}
VOLUMES_PER_NODE = 20
# With those that join later.
NODES_MAX = 9

START = """
containerd --config containerd.toml &
until ctr version >/dev/null 2>&1; do sleep 0.2; done
for archive in "$1"/*.tar; do ctr -n k8s.io images import "$archive"; done
kube-proxy --proxy-mode=nftables --cluster-cidr="$2" --kubeconfig="$KUBECONFIG" --oom-score-adj=0 \\
    --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0 &
kubelet --config=kubelet.config --kubeconfig="$KUBECONFIG" --node-ip="$3"
"""

CONTAINERD = """
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {{ bin_dir = "{plugins}", conf_dir = "{directory}" }}
"""

KUBELET: Json = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [HOST],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    # These keep it from changing, or reacting to, the machine.
    "cgroupDriver": "cgroupfs",
    "failSwapOn": False,
    "oomScoreAdj": 0,
    "maxOpenFiles": 20000,
    "makeIPTablesUtilChains": False,
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"memory.available": "50Mi"},
    # These shorten waits for a changed Secret and for a container that restarts.
    "syncFrequency": "10s",
    "featureGates": {"KubeletCrashLoopBackOffMax": True},
    "crashLoopBackOff": {"maxContainerRestartPeriod": "10s"},
}


def start(directory: Path, archives: Path) -> None:
    """Every node imports the images in `archives`."""
    for number, name in enumerate(NODES, 1):
        start_node(directory / name, number, archives, [SPARE_TAINT] if name == NODES[-1] else [])
    eventually("the nodes", lambda: run("kubectl", "get", "nodes").count(" Ready ") == len(NODES), 300)
    # No kubelet runs this one. It is there for the scheduler.
    arm = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "node-arm", "labels": {"kubernetes.io/os": "linux", "kubernetes.io/arch": "arm64"}},
        "spec": {"taints": [{"key": "arm", "effect": "NoSchedule"}]},
        "status": {"capacity": {"cpu": "2", "memory": "4Gi", "pods": "10"}},
    }
    disk = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "disk", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    volumes = [volume(directory / f"volumes/{name}-{at}", name) for name in NODES for at in range(VOLUMES_PER_NODE)]
    objects = {"apiVersion": "v1", "kind": "List", "items": [arm, disk, *volumes]}
    run("kubectl", "create", "-f", "-", stdin=json.dumps(objects))


def join(directory: Path, letter: str, taint: Json) -> str:
    """Adds a node for the pods that tolerate `taint`. Of the collectors' images, it has only the complete ones."""
    name, archives = f"node-{letter}", directory / f"images-{letter}"
    archives.mkdir()
    for archive in (directory / "images").iterdir():
        if archive.stem in ("complete", "pause-1") or archive.stem.endswith(COMPLETE):
            (archives / archive.name).symlink_to(archive)

    start_node(directory / name, ord(letter) - ord("a") + 1, archives, [taint])
    eventually(name, lambda: " Ready " in attempt("kubectl", "get", "node", name).stdout, 180)
    volumes = [volume(directory / f"volumes/{name}-{at}", name) for at in range(4)]
    run("kubectl", "create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": volumes}))
    run("kubectl", "label", "node", name, f"{taint['key']}={taint['value']}")
    return name


def start_node(directory: Path, number: int, archives: Path, taints: list[Json]) -> None:
    name, address = directory.name, f"10.41.0.{number}"
    directory.mkdir()
    in_network = []
    # The first node shares the tests' network, which gives them a Service proxy.
    if address != HOST:
        ip(f"netns add {name}", f"link add {name} up master lan type veth peer name eth0 netns {name}")
        ip(f"route add 10.42.{number}.0/24 via {address}")
        others = [f"route add 10.42.{it}.0/24 via 10.41.0.{it}" for it in range(1, NODES_MAX + 1) if it != number]
        own = [f"addr add {address}/24 dev eth0", f"route add default via {HOST}"]
        ip("link set lo up", "link set eth0 up", *own, *others, namespace=name)
        in_network = ["nsenter", f"--net=/run/netns/{name}"]
    for setting in ("ipv4/ip_forward", "bridge/bridge-nf-call-iptables"):
        run(*in_network, "tee", f"/proc/sys/net/{setting}", stdin="1")
    ipam = {"type": "host-local", "subnet": f"10.42.{number}.0/24", "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "bridge": "pods", "isGateway": True, "hairpinMode": True, "ipam": ipam}
    (directory / "pods.conflist").write_text(json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]}))
    (directory / "containerd.toml").write_text(
        CONTAINERD.format(plugins=os.environ["CNI_PLUGINS"], directory=directory)
    )
    settings = KUBELET | certify(directory, address) | {"registerWithTaints": taints}
    (directory / "kubelet.config").write_text(json.dumps(settings))
    isolate = [*in_network, str(Path(__file__).with_name("isolate")), "node", str(directory)]
    with (directory / "node.log").open("wb") as log:
        subprocess.Popen(
            [*isolate, "sh", "-ec", START, "-", archives, PODS, address], cwd=directory, stdout=log, stderr=log
        )


def certify(directory: Path, address: str) -> Json:
    """Has the cluster's CA sign the kubelet's certificate, so that collectors can verify it. Returns its settings."""
    certificate, key, cluster = directory / "kubelet.crt", directory / "kubelet.key", directory.parent
    subject = f"-subj /CN={directory.name} -addext subjectAltName=IP:{address} -addext basicConstraints=CA:FALSE"
    authority = ("-CA", cluster / "api.crt", "-CAkey", cluster / "api.key")
    run("openssl", "req", "-x509", "-nodes", *subject.split(), *authority, "-keyout", key, "-out", certificate)
    return {"tlsCertFile": str(certificate), "tlsPrivateKeyFile": str(key)}


def volume(path: Path, node: str) -> Json:
    """A `local` volume gets the pod's fsGroup, as a cloud's disk does."""
    (path / "lost+found").mkdir(0o700, parents=True)
    on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    spec = {
        "capacity": {"storage": "100Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "disk",
        "local": {"path": str(path)},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name}, "spec": spec}
