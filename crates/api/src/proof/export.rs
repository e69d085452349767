//! Streams a certificate as a file, one stored chunk at a time.

use std::sync::Arc;

use control::certificate::{Json, read_lines};
use formats::certificate::Page;
use formats::certificate::document::{Document, Inclusion, Line, TREE};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use node::Node;
use proto::api::{CertificateChunk, CertificateFormat};
use proto::uid::Uid;
use tonic::Status;

use super::damaged;
use crate::{heavy, storage_error};

type File = BoxStream<'static, Result<CertificateChunk, Status>>;

pub(super) struct Export {
    node: Arc<Node>,
    header: Document,
    chunks: u32,
    writer: Writer,
}

enum Writer {
    Json(Json),
    Html(Page),
}

impl Export {
    pub(super) fn new(
        node: Arc<Node>,
        header: Document,
        chunks: u32,
        format: CertificateFormat,
    ) -> Self {
        let writer = match format {
            CertificateFormat::Html => Writer::Html(Page::of(&header)),
            CertificateFormat::Json | CertificateFormat::Unspecified => {
                Writer::Json(Json::default())
            }
        };
        Export {
            node,
            header,
            chunks,
            writer,
        }
    }

    pub(super) fn whole(mut self) -> Result<File, Status> {
        let begin = self.begin()?;
        let rest = stream::iter(0..=self.chunks).map(move |number| match number < self.chunks {
            true => heavy::run(|| self.lines(number).and_then(|lines| self.write(&lines))),
            false => Ok(self.end().to_owned()),
        });
        Ok(stream::iter([Ok(begin)])
            .chain(rest)
            .map(|text| text.map(chunk))
            .boxed())
    }

    /// Exports only one agent's line, with the Merkle path that proves that it belongs to the certificate.
    pub(super) fn excerpt(mut self, agent: &str) -> Result<File, Status> {
        let uid = agent.parse::<Uid>().ok().map(|uid| uid.to_string());
        let (mut leaves, mut found) = (Vec::new(), Vec::new());
        for number in 0..self.chunks {
            for text in self.lines(number)?.lines() {
                let line: Line = serde_json::from_str(text).map_err(damaged)?;
                if uid
                    .as_ref()
                    .map_or(line.name == agent, |uid| line.uid == *uid)
                {
                    found.push((leaves.len(), line.uid, text.to_owned()));
                }
                leaves.push(TREE.leaf(text.as_bytes()));
            }
        }
        let rollout = &self.header.statement.rollout;
        let (index, text) = match found.as_slice() {
            [] => {
                return Err(Status::not_found(format!(
                    "the certificate of rollout {rollout} has no agent `{agent}`: use its UID or full name"
                )));
            }
            [(index, _, text)] => (*index, text),
            [(_, first, _), (_, second, _), ..] => {
                return Err(Status::failed_precondition(format!(
                    "`{agent}` matches several agents, e.g. {first}, {second}: use a UID"
                )));
            }
        };
        let path = TREE.path(&leaves, index).iter().map(hex::encode).collect();
        self.header.inclusion = Some(Inclusion { index, path });
        let file = self.begin()? + &self.write(text)? + self.end();
        Ok(stream::iter([Ok(chunk(file))]).boxed())
    }

    fn lines(&self, number: u32) -> Result<String, Status> {
        let rollout = &self.header.statement.rollout;
        let view = self.node.control_ledger.view();
        let lines = view.and_then(|view| read_lines(&view, rollout, number));
        lines
            .map_err(|error| storage_error(&error))?
            .ok_or_else(|| {
                Status::aborted(format!(
                    "the certificate of rollout {rollout} expired during the export"
                ))
            })
    }

    fn begin(&self) -> Result<String, Status> {
        match self.writer {
            Writer::Json(_) => Json::begin(&self.header).map_err(damaged),
            Writer::Html(_) => Ok(Page::begin(&self.header)),
        }
    }

    fn write(&mut self, lines: &str) -> Result<String, Status> {
        let mut out = String::new();
        for text in lines.lines() {
            match &mut self.writer {
                Writer::Json(json) => json.line(&mut out, text),
                Writer::Html(page) => {
                    page.line(&mut out, &serde_json::from_str(text).map_err(damaged)?)
                }
            }
        }
        Ok(out)
    }

    fn end(&self) -> &'static str {
        match &self.writer {
            Writer::Json(_) => Json::END,
            Writer::Html(page) => page.end(),
        }
    }
}

fn chunk(text: String) -> CertificateChunk {
    CertificateChunk {
        data: text.into_bytes(),
    }
}
