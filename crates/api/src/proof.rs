//! The proof service: signed certificates of completed rollouts, and the state of the fleet at a past time.

mod export;

use control::certificate::{KEPT, LINES_KEPT, read_lines};
use fleet::certificate::Hash;
use fleet::governance::actor::Act;
use formats::certificate::document::{Caveat, Document, Kind, Line};
use formats::certificate::key::PrivateKey;
use formats::certificate::overlay::{Counts, PASSED, UPDATED};
use formats::certificate::{period, verdict};
use futures::stream::BoxStream;
use partition::control::rollout_state;
use partition::ledger::{ProposeError, act, entry, now_ms, once, put, table};
use proto::api::proof_service_server::ProofService;
use proto::{api, store};
use tonic::{Request, Response, Status};

use super::details::with_reason;
use super::{Api, heavy, write_error};
use crate::Reply;

/// The document key under which the cluster's only [`store::SigningKey`] is stored.
const SIGNING_KEY: &str = "certificates";

/// The most agents that a summary names. The first chunk of a certificate holds more.
const NAMED_MAX: usize = 100;

const CHUNK_BYTES: usize = 256 << 10;

#[tonic::async_trait]
impl ProofService for Api {
    type ExportCertificateStream = BoxStream<'static, Result<api::CertificateChunk, Status>>;
    type ExportPeriodCertificateStream = Self::ExportCertificateStream;

    async fn get_certificate(
        &self,
        request: Request<api::GetCertificateRequest>,
    ) -> Reply<api::CertificateSummary> {
        self.require(&request, Act::Read)?;
        let (stored, document) = self.signed(&request.get_ref().rollout).await?;
        let statement = document.statement;
        let overlay = statement.overlay.unwrap_or_default();
        let narrow = |count| u32::try_from(count).unwrap_or(u32::MAX);
        let statuses =
            statement
                .statuses
                .into_iter()
                .map(|count| api::certificate_summary::StatusCount {
                    status: count.status,
                    agents: count.agents,
                });
        Ok(Response::new(api::CertificateSummary {
            named: heavy::run(|| self.named_agents(&statement.rollout))?,
            rollout: statement.rollout,
            family: statement.family,
            revision: statement.revision,
            revision_hash: statement.revision_hash,
            observed_ms: stored.observed_ms,
            members: statement.members,
            exceptions: statement.exceptions,
            late_joiners: statement.late_joiners,
            absent: statement.absent,
            left_out: statement.left_out,
            statuses: statuses.collect(),
            counts: overlay
                .counts
                .as_ref()
                .map(|it| counts(it, &statement.caveats)),
            caveats: statement
                .caveats
                .into_iter()
                .filter(|it| it.kind != verdict::VERDICT)
                .map(Into::into)
                .collect(),
            merkle_root: document.merkle_root,
            key_fingerprint: document.key_fingerprint,
            families: narrow(overlay.families_with(UPDATED)),
            tests_passed: narrow(overlay.tests_with(PASSED)),
        }))
    }

    async fn export_certificate(
        &self,
        request: Request<api::ExportCertificateRequest>,
    ) -> Reply<Self::ExportCertificateStream> {
        self.require(&request, Act::Read)?;
        let request = request.into_inner();
        let (stored, header) = self.signed(&request.rollout).await?;
        let export =
            export::Export::new(self.node.clone(), header, stored.chunks, request.format());
        let stream = match request.agent.as_str() {
            "" => export.whole()?,
            agent => heavy::scan(|| export.excerpt(agent)).await?,
        };
        Ok(Response::new(stream))
    }

    async fn export_period_certificate(
        &self,
        request: Request<api::ExportPeriodCertificateRequest>,
    ) -> Reply<Self::ExportPeriodCertificateStream> {
        let (actor, request) = (self.require(&request, Act::Read)?, request.get_ref());
        let key = private_key(&self.signing_key().await?)?;
        let text = heavy::scan(|| {
            let document = period::Document::sign(self.period_statement(request, &actor)?, &key)
                .map_err(damaged)?;
            match request.format() {
                api::CertificateFormat::Html => Ok(document.page()),
                _ => serde_json::to_string_pretty(&document)
                    .map(|it| it + "\n")
                    .map_err(damaged),
            }
        });
        let text = text.await?;
        let chunks = Vec::from_iter(
            text.as_bytes()
                .chunks(CHUNK_BYTES)
                .map(|it| Ok(api::CertificateChunk { data: it.to_vec() })),
        );
        Ok(Response::new(Box::pin(futures::stream::iter(chunks))))
    }

    async fn get_signing_key(
        &self,
        request: Request<api::GetSigningKeyRequest>,
    ) -> Reply<api::SigningKey> {
        self.require(&request, Act::Read)?;
        Ok(Response::new(public_key(&self.signing_key().await?)?))
    }

    async fn rotate_signing_key(
        &self,
        request: Request<api::RotateSigningKeyRequest>,
    ) -> Reply<api::SigningKey> {
        let actor = self.require(&request, Act::ManageTokens)?;
        let version = self.stored_key()?.map_or(0, |(version, _)| version);
        let action = "signing-key.rotate";
        let change = store::Entry {
            idempotency_key: once(action, SIGNING_KEY, &request.get_ref().idempotency_key),
            ..new_key(&actor, action, version)?
        };
        let stored = self.node.control_ledger.propose(change).await;
        stored.map_err(|error| write_error(&error))?;
        Ok(Response::new(public_key(&self.signing_key().await?)?))
    }

    async fn list_catalog(
        &self,
        request: Request<api::ListCatalogRequest>,
    ) -> Reply<api::ListCatalogResponse> {
        self.require(&request, Act::Read)?;
        let page = heavy::scan(|| self.catalog(request.get_ref())).await;
        page.map(Response::new)
    }

    async fn diff_catalog(
        &self,
        request: Request<api::DiffCatalogRequest>,
    ) -> Reply<api::DiffCatalogResponse> {
        self.require(&request, Act::Read)?;
        let page = heavy::scan(|| self.catalog_changes(request.get_ref())).await;
        page.map(Response::new)
    }
}

impl Api {
    /// Loads a rollout's certificate and signs it. The returned document does not include the per-agent lines.
    async fn signed(&self, name: &str) -> Result<(store::Certificate, Document), Status> {
        let stored = self.certificate(name)?;
        let key = private_key(&self.signing_key().await?)?;
        let statement = serde_json::from_str(&stored.statement).map_err(damaged)?;
        let root = Hash::try_from(stored.agents_root.as_slice()).map_err(damaged)?;
        let document = Document::sign(statement, &root, &key).map_err(damaged)?;
        Ok((stored, document))
    }

    /// The first lines of a certificate, up to its first plain member.
    fn named_agents(&self, rollout: &str) -> Result<Vec<api::CertificateAgent>, Status> {
        let lines = self.read_stored(|view| read_lines(view, rollout, 0))?;
        let mut named = Vec::new();
        for text in lines.unwrap_or_default().lines().take(NAMED_MAX) {
            let line: Line = serde_json::from_str(text).map_err(damaged)?;
            let kind = match line.kind {
                Kind::Exception => "exception",
                Kind::LateJoiner => "late_joiner",
                Kind::Absent => "absent",
                Kind::LeftOut => "left_out",
                Kind::Member => break,
            };
            named.push(api::CertificateAgent {
                kind: kind.to_owned(),
                uid: line.uid,
                name: line.name,
                role: line.role,
                status: line.status,
                family: line.family,
                detail: line.detail,
            });
        }
        Ok(named)
    }

    fn certificate(&self, name: &str) -> Result<store::Certificate, Status> {
        let rollout = {
            let documents = self.node.control.read();
            let mut of_family = documents.of_family(name);
            let completed =
                of_family.find(|doc| doc.value.state() == store::RolloutState::Completed);
            let found = documents.rollouts.get(name).or(completed);
            found
                .or_else(|| documents.find_rollout(name))
                .map(|doc| doc.value.clone())
        };
        let id = rollout.as_ref().map_or(name, |rollout| &rollout.id);
        let stored = self.read_stored(|view| {
            view.get::<store::Certificate>(table::CERTIFICATE, id.as_bytes())
        })?;
        let stored = stored.map(|(_, stored)| stored);
        if let Some(stored) = stored.filter(|stored| !stored.statement.is_empty()) {
            return Ok(stored);
        }
        let (reason, message) = match rollout.as_ref().map(|rollout| rollout.state()) {
            None => return Err(super::rollouts::unknown(name)),
            Some(store::RolloutState::Completed) => (
                "CERTIFICATE_NOT_KEPT",
                format!(
                    "rollout {id} has no certificate: an older release completed it, or it is beyond the newest {KEPT} certificates or {LINES_KEPT} agent lines; `muster agents at TIME` shows what ran, unsigned"
                ),
            ),
            Some(state) => (
                "ROLLOUT_NOT_COMPLETED",
                format!(
                    "rollout {id} is {}: only a completed rollout has a certificate",
                    rollout_state(state).name()
                ),
            ),
        };
        let status = Status::failed_precondition(message);
        Err(with_reason(status, reason, &[]))
    }

    fn stored_key(&self) -> Result<Option<(u64, store::SigningKey)>, Status> {
        self.read_stored(|view| view.get(table::SIGNING_KEY, SIGNING_KEY.as_bytes()))
    }

    /// Loads the key that signs certificates, creating it on first use.
    async fn signing_key(&self) -> Result<store::SigningKey, Status> {
        if self.stored_key()?.is_none() {
            let create = new_key("controller", "signing-key.create", 0)?;
            match self.node.control_ledger.propose(create).await {
                Ok(_) | Err(ProposeError::Conflict(_)) => {}
                Err(error) => return Err(write_error(&error)),
            }
        }
        let stored = self.stored_key()?.map(|(_, key)| key);
        stored.ok_or_else(|| Status::unavailable("the signing key is not stored yet: try again"))
    }
}

fn counts(counts: &Counts, caveats: &[Caveat]) -> api::CertificateCounts {
    let (protection, headline) = verdict::of_caveats(caveats).unwrap_or_default();
    api::CertificateCounts {
        examined: counts.total.examined,
        matched: counts.total.matched,
        leaking: counts.total.leaking,
        not_verified: counts.total.not_verified,
        summary: counts.headline(caveats),
        protection: protection.into(),
        headline: headline.to_owned(),
    }
}

fn new_key(actor: &str, action: &str, version: u64) -> Result<store::Entry, Status> {
    let key = store::SigningKey {
        seed: rand::random::<[u8; 32]>().to_vec(),
        created_ms: now_ms(),
    };
    let detail = format!("fingerprint {}", public_key(&key)?.fingerprint);
    Ok(entry(
        vec![put(table::SIGNING_KEY, SIGNING_KEY, version, &key)],
        vec![act(
            actor,
            action,
            format!("signing-key/{SIGNING_KEY}"),
            detail,
        )],
    ))
}

fn private_key(stored: &store::SigningKey) -> Result<PrivateKey, Status> {
    PrivateKey::from_seed(&stored.seed).ok_or_else(|| {
        Status::internal("the stored signing key is damaged: replace it with `muster rollout signing-key --rotate`")
    })
}

fn public_key(stored: &store::SigningKey) -> Result<api::SigningKey, Status> {
    let key = private_key(stored)?.public();
    Ok(api::SigningKey {
        public_key_pem: key.pem(),
        fingerprint: key.fingerprint(),
        created_ms: stored.created_ms,
    })
}

fn damaged(error: impl std::fmt::Display) -> Status {
    Status::internal(format!("the stored certificate cannot be read: {error}"))
}
