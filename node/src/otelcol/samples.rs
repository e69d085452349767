//! Sends an editor's sample data through a config, in one of this server's collectors.

use std::time::Duration;

use leaktest::{Collector, Input, Lines, Review, Rig, SampleError, Trial};
use otelconfig::family::ConfigMap;
use proto::api::{ReviewContentResponse, RunSampleRequest, RunSampleResponse};
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;

use super::{Binary, Otelcol};

/// Samples at once. They have a limit of their own, so that they hold up neither an apply nor a preview.
pub(super) const SAMPLES_MAX: usize = 2;

const REVIEW_WAIT: Duration = Duration::from_secs(10);

impl Otelcol {
    /// What each exporter of the config receives of `input`, which is OTLP JSON.
    pub async fn sample(
        &self,
        binary: &Binary,
        config: ConfigMap,
        input: String,
    ) -> Result<RunSampleResponse, Status> {
        let permit = self.sample_permit()?;
        // Blocking work goes on when the caller leaves, so it takes the permit along.
        let (permit, rig, input) = blocking(move || {
            let input = Input::parse(&input).map_err(|why| {
                Status::invalid_argument(format!("The sample cannot be read: {why}"))
            })?;
            Ok((
                permit,
                Rig::of(&config).map_err(Status::invalid_argument)?,
                input,
            ))
        })
        .await?;
        let collector = self.sampler(binary).await?;
        let sample = leaktest::run_sample(&collector, &rig, None, &input)
            .await
            .map_err(status)?;
        blocking(move || {
            let _permit = permit;
            sample.response().map_err(status)
        })
        .await
    }

    /// The same for a request with the lines of a log.
    pub async fn sample_lines(
        &self,
        binary: &Binary,
        config: ConfigMap,
        request: RunSampleRequest,
    ) -> Result<RunSampleResponse, Status> {
        let permit = self.sample_permit()?;
        let (piece, lines) = match request.log_file.is_empty() {
            true => (request.piece, Lines::Text(request.lines)),
            false => (request.piece, Lines::File(request.log_file)),
        };
        let prepare = move || Ok((permit, Trial::new(&config, &piece, lines).map_err(status)?));
        let (_permit, trial) = blocking(prepare).await?;

        let collector = self.sampler(binary).await?;
        trial.run(&collector).await.map_err(status)
    }

    /// A pipeline sends many reviews at once, so this waits a while for its turn.
    pub async fn review(
        &self,
        binary: &Binary,
        review: Review,
    ) -> Result<ReviewContentResponse, Status> {
        let Ok(Ok(_permit)) = tokio::time::timeout(REVIEW_WAIT, self.samples.acquire()).await
        else {
            return Ok(review
                .skip("The server is running other samples: try again, or pass --otelcol BINARY"));
        };
        Ok(review.run(&self.sampler(binary).await?).await)
    }

    fn sample_permit(&self) -> Result<OwnedSemaphorePermit, Status> {
        let permit = self.samples.clone().try_acquire_owned();
        permit.map_err(|_| {
            Status::resource_exhausted(
                "The server is running other samples; try again in a few seconds",
            )
        })
    }

    async fn sampler(&self, binary: &Binary) -> Result<Collector, Status> {
        let collector = self.collector(&binary.path).await;
        collector.map_err(|error| {
            Status::failed_precondition(format!("{binary} does not start: {error}"))
        })
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| Status::internal(error.to_string()))?
}

fn status(error: SampleError) -> Status {
    let code = match error {
        SampleError::Invalid(_) | SampleError::Rejected(_) | SampleError::TooLarge => {
            tonic::Code::InvalidArgument
        }
        SampleError::TimedOut => tonic::Code::DeadlineExceeded,
        SampleError::Broken(_) => tonic::Code::Internal,
    };
    Status::new(code, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_sample_is_refused_while_others_run() {
        let binary: Binary = "/no/otelcol".parse().unwrap();
        let otelcol = Otelcol::new(vec![binary.clone()], vec![]);
        let sample = async || {
            otelcol
                .sample(&binary, ConfigMap::new(), "{}".into())
                .await
                .unwrap_err()
                .code()
        };
        let others = otelcol.samples.acquire_many(SAMPLES_MAX as u32).await;
        assert_eq!(sample().await, tonic::Code::ResourceExhausted);
        drop(others);
        assert_eq!(sample().await, tonic::Code::InvalidArgument);
    }
}
