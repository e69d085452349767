//! Generates Rust from the `.proto` files of this folder, without a protoc binary.

use prost::Message;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FileDescriptorSet};
use tonic_prost_build::Builder;

const FILES: [&str; 31] = [
    "opamp/v1/opamp.proto",
    "muster/edge/v1/edge.proto",
    "muster/cluster/v1/cluster.proto",
    "muster/cluster/v1/partition.proto",
    "muster/store/v1/store.proto",
    "muster/store/v1/oversight.proto",
    "muster/store/v1/retention.proto",
    "muster/store/v1/enrolment.proto",
    "muster/store/v1/overlays.proto",
    "muster/store/v1/leaks.proto",
    "muster/store/v1/tenants.proto",
    "muster/v1/types.proto",
    "muster/v1/overlay_types.proto",
    "muster/v1/change_types.proto",
    "muster/v1/status.proto",
    "muster/v1/agents.proto",
    "muster/v1/families.proto",
    "muster/v1/rollouts.proto",
    "muster/v1/governance.proto",
    "muster/v1/admin.proto",
    "muster/v1/cluster.proto",
    "muster/v1/usage.proto",
    "muster/v1/coverage.proto",
    "muster/v1/proof.proto",
    "muster/v1/notifications.proto",
    "muster/v1/leaks.proto",
    "muster/v1/overlays.proto",
    "muster/v1/secrets.proto",
    "muster/v1/tenants.proto",
    "muster/v1/authoring.proto",
    "muster/v1/upgrades.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for file in FILES {
        println!("cargo:rerun-if-changed={file}");
    }
    let mut descriptors = protox::compile(FILES, ["."])?;
    let out = std::path::PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    std::fs::write(out.join("named_enums.rs"), named_enums(&descriptors))?;
    let builder = tonic_prost_build::configure()
        // Sorted maps, so that equal messages have equal bytes.
        .btree_map(".")
        .bytes(".muster.edge.v1")
        .bytes(".muster.cluster.v1")
        .bytes(".opamp.proto.v1.AgentToServer.instance_uid")
        // Configs are large, so messages share them instead of copying them.
        .bytes(".opamp.proto.v1.AgentConfigObject.body")
        .bytes(".muster.store.v1.FilePart.text")
        .bytes(".muster.store.v1.OverlayFamily.tests")
        // Rarely set or large, in messages that are moved often.
        .boxed(".muster.edge.v1.Report.message")
        .boxed(".muster.store.v1.Agent.bridge")
        .boxed(".muster.store.v1.Agent.package")
        .boxed(".muster.store.v1.Delivery.package")
        .boxed(".muster.store.v1.Agent.drain")
        .boxed(".muster.store.v1.Agent.account")
        .boxed(".muster.store.v1.RestartLoss.pending")
        // An export has only what the hash chain covers.
        .field_attribute(".muster.v1.AuditEntry.revision", "#[serde(skip)]")
        .field_attribute(".muster.v1.AuditEntry.position", "#[serde(skip)]")
        // A webhook's `data` has the same fields.
        .enum_attribute(".muster.v1.Event.data", "#[serde(untagged)]")
        // `-o json` prints what the API answers.
        .type_attribute(".muster.v1", "#[derive(serde::Serialize)]");
    prepare_api(builder, &mut descriptors).compile_fds(descriptors)?;
    Ok(())
}

fn named_enums(descriptors: &FileDescriptorSet) -> String {
    let files = descriptors.file.iter();
    let names: Vec<&str> = files
        .filter(|file| file.package() == "muster.v1")
        .flat_map(|file| &file.enum_type)
        .map(|descriptor| descriptor.name())
        .collect();
    format!("named!({});", names.join(", "))
}

fn prepare_api(builder: Builder, descriptors: &mut FileDescriptorSet) -> Builder {
    let files = descriptors.file.iter_mut();
    files
        .filter(|file| file.package() == "muster.v1")
        .flat_map(|file| &mut file.message_type)
        .fold(builder, |builder, message| {
            prepare_message(builder, ".muster.v1", message)
        })
}

/// Prints enum fields by name, and drops deprecation warnings: the server has to keep filling those fields.
fn prepare_message(mut builder: Builder, scope: &str, message: &mut DescriptorProto) -> Builder {
    let scope = format!("{scope}.{}", message.name());
    for field in &mut message.field {
        if let Some(options) = &mut field.options {
            options.deprecated = None;
        }
        if field.r#type() == Type::Enum {
            let function = match field.label() {
                Label::Repeated => "names",
                _ => "name",
            };
            let name = field.type_name().trim_start_matches(".muster.v1.");
            builder = builder.field_attribute(
                format!("{scope}.{}", field.name()),
                format!(
                    "#[serde(serialize_with = \"crate::enums::{function}::<crate::api::{name}, _>\")]"
                ),
            );
        }
    }
    let nested = message.nested_type.iter_mut();
    nested.fold(builder, |builder, nested| {
        prepare_message(builder, &scope, nested)
    })
}
