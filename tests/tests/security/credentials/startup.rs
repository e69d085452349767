//! Settings with which a process would start and never be reached.

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use system_tests::server::free_address;
use system_tests::wait::SOON;

use super::*;

#[test]
fn unusable_certificates_and_wildcard_addresses_are_refused_at_start() {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path().display();
    let (at, peer) = (free_address(), free_address());
    let cli = Cli::new(format!("http://{at}")).with_patience(SOON);
    let node = format!("node --cluster prod --data-dir {dir}/data --listen {at} --join {peer}");
    let gateway = format!(
        "gateway --cluster prod --nodes {peer} --opamp-listen {at} --api-listen {}",
        free_address()
    );
    for (command, name, usages, missing) in [
        (
            &node,
            "node-1",
            vec![ClientAuth, ServerAuth],
            "DNS name node.prod.muster",
        ),
        (
            &node,
            "node",
            vec![ClientAuth],
            "extended key usage serverAuth",
        ),
        (
            &gateway,
            "gateway",
            vec![ServerAuth],
            "extended key usage clientAuth",
        ),
    ] {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new([format!("{name}.prod.muster")]).unwrap();
        params.extended_key_usages = usages;
        std::fs::write(
            format!("{dir}/cert"),
            params.self_signed(&key).unwrap().pem(),
        )
        .unwrap();
        std::fs::write(format!("{dir}/key"), key.serialize_pem()).unwrap();
        let command =
            format!("{command} --peer-cert {dir}/cert --peer-key {dir}/key --peer-ca {dir}/cert");
        assert_refused(&cli, &command, &format!("lacks the {missing},"));
    }
    for wildcard in ["0.0.0.0", "[::]"] {
        assert_refused(
            &cli,
            &format!("{node} --advertise {wildcard}:{}", at.port()),
            "peers cannot connect",
        );
    }
}
