//! Backups in S3-compatible storage. They pass through a local temporary file, where they are verified.

use std::io::{Read, Write};
use std::time::{Duration, SystemTime};

use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use object_store::{
    Certificate, ClientOptions, MultipartUpload, ObjectStore, ObjectStoreExt, PutMode, RetryConfig,
};
use tempfile::TempDir;

use crate::exit::{Code, Failure};
use crate::render::text::clean;

/// Size of each upload or download request. S3 allows 10,000 parts, which limits a backup to 78 GiB.
const PART_BYTES: u64 = 8 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const RETRIES: usize = 5;

/// One of these sets must be complete. Otherwise `object_store` queries the EC2 metadata service, and hangs outside EC2.
const CREDENTIAL_SOURCES: [&[&str]; 5] = [
    &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
    &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
    &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
    &[
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    ],
    &["AWS_METADATA_ENDPOINT"],
];

/// `s3://BUCKET/KEY`, or a directory if the key is empty or ends with a slash.
#[derive(Debug, PartialEq, Eq)]
pub struct Location {
    bucket: String,
    key: Path,
    pub is_directory: bool,
}

/// One backup in a bucket, which need not exist yet.
pub struct Object {
    store: AmazonS3,
    bucket: String,
    key: Path,
}

/// A private temporary file, removed on drop.
pub struct Staged {
    pub path: std::path::PathBuf,
    _directory: TempDir,
}

impl Location {
    /// Returns `None` for a local path.
    pub fn parse(path: &std::path::Path) -> Result<Option<Self>, Failure> {
        let Some(rest) = path.to_str().and_then(|text| text.strip_prefix("s3://")) else {
            return Ok(None);
        };
        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        let is_bucket = bucket.starts_with(|c: char| c.is_ascii_alphanumeric())
            && bucket.chars().all(is_allowed);
        match Path::parse(key) {
            Ok(parsed) if is_bucket => Ok(Some(Location {
                bucket: bucket.to_owned(),
                key: parsed,
                is_directory: key.is_empty() || key.ends_with('/'),
            })),
            _ => Err(Failure::usage("the S3 URL is not valid")
                .hint("use s3://BUCKET/KEY, without credentials or empty, `.` or `..` segments")),
        }
    }

    /// The object to create. In a directory, it is named after the current time.
    pub fn for_writing(self) -> Result<Object, Failure> {
        let key = match self.is_directory {
            true => self.key.join(dated_name(SystemTime::now()).as_str()),
            false => self.key,
        };
        Ok(Object {
            store: connect(&self.bucket, &aws_variables())?,
            bucket: self.bucket,
            key,
        })
    }

    pub async fn download(self) -> Result<Staged, Failure> {
        if self.is_directory {
            return Err(Failure::usage("the S3 URL is a directory")
                .hint("name one backup, such as s3://BUCKET/muster-20300131T021700Z.bak"));
        }
        self.for_writing()?.download().await
    }
}

impl Object {
    pub fn url(&self) -> String {
        format!("s3://{}/{}", self.bucket, self.key)
    }

    /// Fails if the object exists, or if the bucket cannot be reached.
    pub async fn check_absent(&self) -> Result<(), Failure> {
        match self.store.head(&self.key).await {
            Ok(_) => Err(self.exists()),
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failure("write", &error)),
        }
    }

    /// Atomic: a failed upload leaves no object.
    pub async fn upload(&self, staged: &Staged) -> Result<(), Failure> {
        let failed = |error| self.failure("write", &error);
        let mut file = std::fs::File::open(&staged.path).map_err(staging_failure)?;
        let first = next_part(&mut file)?;
        if (first.len() as u64) < PART_BYTES {
            let create = PutMode::Create.into();
            let put = self.store.put_opts(&self.key, first.into(), create);
            return put.await.map(drop).map_err(failed);
        }
        let mut upload = self.store.put_multipart(&self.key).await.map_err(failed)?;
        let sent = async {
            let mut part = first;
            while !part.is_empty() {
                upload.put_part(part.into()).await.map_err(failed)?;
                part = next_part(&mut file)?;
            }
            // A multipart upload would overwrite an existing object, so check again just before it completes.
            self.check_absent().await?;
            upload.complete().await.map(drop).map_err(failed)
        }
        .await;
        if sent.is_err() {
            // Report the upload's error, not the abort's. A bucket lifecycle rule can remove leftover parts.
            let _best_effort = upload.abort().await;
        }
        sent
    }

    /// Deletes dated backups in this object's directory until `keep` remain, oldest first. Returns their names.
    pub async fn prune(&self, keep: usize) -> Result<Vec<String>, Failure> {
        let failed = |error| self.failure("delete the backups older than", &error);
        let directory = self.key.as_ref().rsplit_once('/').unwrap_or_default().0;
        let directory = Path::parse(directory).map_err(|error| failed(error.into()))?;
        let listing = self.store.list_with_delimiter(Some(&directory)).await;
        let objects = listing.map_err(failed)?.objects.into_iter();
        // The new backup is always kept, even if a wrong clock gave older ones later names.
        let mut others: Vec<Path> = objects
            .map(|object| object.location)
            .filter(|key| *key != self.key && key.filename().is_some_and(is_dated_name))
            .collect();
        others.sort();
        others.truncate((others.len() + 1).saturating_sub(keep));
        for key in &others {
            self.store.delete(key).await.map_err(failed)?;
        }
        Ok(others.iter().map(|key| clean(key.as_ref())).collect())
    }

    async fn download(&self) -> Result<Staged, Failure> {
        let failed = |error| self.failure("read", &error);
        let size = self.store.head(&self.key).await.map_err(failed)?.size;
        let staged = Staged::new()?;
        let mut file = std::fs::File::create(&staged.path).map_err(staging_failure)?;
        let mut start = 0;
        while start < size {
            let end = size.min(start + PART_BYTES);
            let part = self.store.get_range(&self.key, start..end).await;
            file.write_all(&part.map_err(failed)?)
                .map_err(staging_failure)?;
            start = end;
        }
        Ok(staged)
    }

    fn exists(&self) -> Failure {
        Failure::new(Code::Conflict, format!("{} already exists", self.url()))
            .hint("choose another name: backups never overwrite objects")
    }

    fn failure(&self, verb: &str, error: &object_store::Error) -> Failure {
        use object_store::Error;
        let (code, hint) = match error {
            Error::AlreadyExists { .. } => return self.exists(),
            Error::NotFound { .. } => (Code::NotFound, "check the bucket and the key"),
            Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => (
                Code::Permission,
                "check the AWS_* credentials and the bucket's policy",
            ),
            _ => (Code::Failed, "check AWS_ENDPOINT_URL and AWS_REGION"),
        };
        // `object_store` errors include the text of their sources, except for the innermost one.
        let mut why = error.to_string();
        let causes = std::iter::successors(std::error::Error::source(error), |e| e.source());
        if let Some(cause) = causes.last().map(ToString::to_string)
            && !why.contains(&cause)
        {
            why = format!("{why}: {cause}");
        }
        let what = format!("cannot {verb} {}: {}", self.url(), clean(&why));
        Failure::new(code, what).hint(hint)
    }
}

impl Staged {
    pub fn new() -> Result<Self, Failure> {
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let directory = tempfile::Builder::new().permissions(private).tempdir();
        let directory = directory.map_err(staging_failure)?;
        Ok(Staged {
            path: directory.path().join("backup"),
            _directory: directory,
        })
    }
}

fn staging_failure(error: std::io::Error) -> Failure {
    let directory = std::env::temp_dir();
    let what = format!("cannot stage the backup in {}", directory.display());
    Failure::new(Code::Failed, format!("{what}: {error}"))
        .hint("set TMPDIR to a directory with room for the backup")
}

fn next_part(file: &mut std::fs::File) -> Result<Vec<u8>, Failure> {
    let mut part = Vec::new();
    let read = file.take(PART_BYTES).read_to_end(&mut part);
    read.map(|_| part).map_err(staging_failure)
}

/// A name that sorts by time, such as `muster-20300131T021700Z.bak`.
fn dated_name(time: SystemTime) -> String {
    let time = humantime::format_rfc3339_seconds(time).to_string();
    format!("muster-{}.bak", time.replace(['-', ':'], ""))
}

fn is_dated_name(name: &str) -> bool {
    name.replace(|c: char| c.is_ascii_digit(), "0") == "muster-00000000T000000Z.bak"
}

/// Values are trimmed, since secrets made from files often end with a newline. Empty ones count as unset.
fn aws_variables() -> Vec<(String, String)> {
    let variables = std::env::vars_os().filter_map(|(name, value)| {
        let (name, value) = (name.into_string().ok()?, value.to_str()?.trim().to_owned());
        (name.starts_with("AWS_") && !value.is_empty()).then_some((name, value))
    });
    variables.collect()
}

/// Builds the client without sending a request.
fn connect(bucket: &str, variables: &[(String, String)]) -> Result<AmazonS3, Failure> {
    let get = |name: &str| variables.iter().find(|v| v.0 == name).map(|v| v.1.as_str());
    let is_set = |names: &&[&str]| names.iter().all(|name| get(name).is_some());
    if !CREDENTIAL_SOURCES.iter().any(is_set) {
        return Err(Failure::usage("no S3 credentials are set").hint(
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_METADATA_ENDPOINT for an EC2 instance role",
        ));
    }
    let mut options = ClientOptions::new().with_timeout(REQUEST_TIMEOUT);
    if let Some(file) = get("AWS_CA_BUNDLE") {
        let roots = std::fs::read(file).ok();
        let roots = roots.and_then(|pem| Certificate::from_pem_bundle(&pem).ok());
        let roots = roots.filter(|roots| !roots.is_empty()).ok_or_else(|| {
            Failure::usage("AWS_CA_BUNDLE must name a readable file of PEM certificates")
        })?;
        options = roots
            .into_iter()
            .fold(options, ClientOptions::with_root_certificate);
    }
    let retry = RetryConfig {
        max_retries: RETRIES,
        ..RetryConfig::default()
    };
    let mut builder = AmazonS3Builder::new()
        .with_client_options(options)
        .with_retry(retry)
        // The library would send `POST ?delete` even for one object, which some S3-compatible stores lack.
        .with_disable_bulk_delete(true);
    for (name, value) in variables {
        let Ok(key) = name.to_lowercase().parse() else {
            continue;
        };
        check_variable(name, value, get("AWS_ALLOW_HTTP").is_some())?;
        builder = builder.with_config(key, value);
    }
    let store = builder.with_bucket_name(bucket).build();
    store.map_err(|error| Failure::usage(format!("the AWS_* variables are not valid: {error}")))
}

/// `object_store` panics on some bad values, and rejects others without naming the variable.
fn check_variable(name: &str, value: &str, allows_http: bool) -> Result<(), Failure> {
    let is_region = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    let why = match name {
        "AWS_ENDPOINT" | "AWS_ENDPOINT_URL" | "AWS_ENDPOINT_URL_S3" => {
            let is_uri = value.parse::<http::Uri>().is_ok() && !value.contains('@');
            let url = reqwest::Url::parse(value).ok().filter(|_| is_uri);
            match url.as_ref().map(reqwest::Url::scheme) {
                Some("https") => return Ok(()),
                Some("http") if allows_http => return Ok(()),
                Some("http") => "is not encrypted: use https, or set AWS_ALLOW_HTTP=true",
                _ => "must be a URL without credentials, such as https://s3.example.com",
            }
        }
        "AWS_REGION" | "AWS_DEFAULT_REGION" if !value.chars().all(is_region) => {
            "must be a region name, such as eu-west-1"
        }
        "AWS_ACCESS_KEY_ID" | "AWS_SESSION_TOKEN"
            if !value.chars().all(|c| c.is_ascii_graphic()) =>
        {
            "must contain only printable ASCII characters"
        }
        _ => return Ok(()),
    };
    Err(Failure::usage(format!("{name} {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_name_an_object_or_a_directory() {
        let parse = |text: &str| {
            let location = Location::parse(text.as_ref()).map_err(|failure| failure.code())?;
            Ok(location.map(|at| format!("{} {} {}", at.bucket, at.key, at.is_directory)))
        };
        assert_eq!(parse("backups/s3://a"), Ok(None));
        assert_eq!(parse("s3://a/b/c d"), Ok(Some("a b/c d false".into())));
        assert_eq!(parse("s3://a/b/"), Ok(Some("a b true".into())));
        assert_eq!(parse("s3://a"), Ok(Some("a  true".into())));
        for text in ["s3://", "s3://u:p@a/b", "s3://a/b//c", "s3://a/../b"] {
            assert_eq!(parse(text), Err(Code::Usage), "{text}");
        }
    }

    #[test]
    fn only_dated_names_can_be_pruned() {
        let name = dated_name(SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000));
        assert_eq!(name, "muster-20231114T221320Z.bak");
        assert!(is_dated_name(&name));
        assert!(!is_dated_name("muster-before-upgrade.bak"));
        assert!(!is_dated_name(&format!("{name}.sha256")));
    }

    #[test]
    fn bad_variables_are_named_before_a_client_exists() {
        let refusal = |variables: &[(&str, &str)]| {
            let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            let variables: Vec<_> = variables.iter().map(owned).collect();
            connect("a", &variables).unwrap_err().to_string()
        };
        let keys = [("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b")];
        assert!(refusal(&[]).contains("no S3 credentials"));
        assert!(refusal(&[("AWS_ROLE_ARN", "a")]).contains("no S3 credentials"));
        for variable in [
            ("AWS_ENDPOINT_URL", "http://127.0.0.1:1"),
            ("AWS_ENDPOINT_URL", "localhost:1"),
            ("AWS_REGION", "eu west"),
            ("AWS_SESSION_TOKEN", "a\nb"),
            ("AWS_CA_BUNDLE", "/nonexistent"),
        ] {
            let message = refusal(&[keys[0], keys[1], variable]);
            assert!(message.contains(variable.0), "{message}");
        }
    }
}
