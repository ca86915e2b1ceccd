//! Typical application requests with the AWS SDK for Rust. Reports every result.

use std::fmt::{Debug, Write as _};
use std::time::Duration;

use anyhow::Result;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::{BehaviorVersion, Config, Credentials, Region};
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_s3::operation::get_object::GetObjectOutput;
use aws_sdk_s3::presigning::PresigningConfig;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::{CompletedMultipartUpload, CompletedPart, Delete, ObjectIdentifier, Tag, Tagging};

const MIB: usize = 1 << 20;

/// A line for each request and one for its answer.
struct Transcript(String);

impl Transcript {
    async fn step<T: Debug, E: ProvideErrorMetadata>(
        &mut self,
        name: &str,
        request: impl Future<Output = Result<T, SdkError<E>>>,
    ) -> Result<Option<T>> {
        writeln!(self.0, "{name}")?;
        match Box::pin(request).await {
            Ok(answer) => Ok(Some(answer)),
            Err(error) => {
                let status = error.raw_response().map(|answer| answer.status().as_u16());
                writeln!(self.0, "  error {:?} {status:?}", error.code())?;
                Ok(None)
            }
        }
    }

    async fn body(&mut self, answer: Option<GetObjectOutput>) -> Result<()> {
        let Some(answer) = answer else { return Ok(()) };
        let (etag, kind, range) = (answer.e_tag, answer.content_type, answer.content_range);
        let content = answer.body.collect().await?.into_bytes();
        let sum = content
            .iter()
            .fold(0_u64, |sum, byte| sum.wrapping_mul(31) + u64::from(*byte));
        Ok(writeln!(
            self.0,
            "  {etag:?} {kind:?} {range:?} {} bytes, {sum}",
            content.len()
        )?)
    }
}

fn client(address: &str, access: &str, secret: &str) -> Client {
    let config = Config::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new("us-east-1"))
        .credentials_provider(Credentials::new(access, secret, None, None, "test"))
        .endpoint_url(format!("http://{address}"))
        .force_path_style(true)
        .http_client(aws_smithy_http_client::Builder::new().build_http());
    Client::from_conf(config.build())
}

fn content(seed: u8, size: usize) -> ByteStream {
    let bytes = (0..size).map(|nth| (nth % 251) as u8 ^ seed);
    bytes.collect::<Vec<u8>>().into()
}

pub(super) async fn talk(address: &str, [access, secret]: &[String; 2], bucket: &str) -> Result<String> {
    let client = client(address, access, secret);
    let mut transcript = Transcript(String::new());
    transcript
        .step("create", client.create_bucket().bucket(bucket).send())
        .await?;
    transcript
        .step("head bucket", client.head_bucket().bucket(bucket).send())
        .await?;
    Box::pin(objects(&client, bucket, &mut transcript)).await?;
    Box::pin(multipart_upload(&client, bucket, &mut transcript)).await?;
    Box::pin(ends(&client, bucket, &mut transcript)).await?;
    Ok(transcript.0)
}

async fn objects(client: &Client, bucket: &str, transcript: &mut Transcript) -> Result<()> {
    let get = |key: &str| client.get_object().bucket(bucket).key(key);
    for (key, size) in [("empty", 0), ("a b/ü+%.txt", 5), ("large", 12 * MIB)] {
        let put = client.put_object().bucket(bucket).key(key).body(content(1, size));
        let put = put.content_type("text/x").metadata("who", "me");
        let stored = transcript.step("put", put.send()).await?;
        writeln!(transcript.0, "  {:?}", stored.and_then(|it| it.e_tag))?;
        let found = transcript.step("get", get(key).send()).await?;
        transcript.body(found).await?;
        let head = client.head_object().bucket(bucket).key(key).send();
        let head = transcript.step("head", head).await?;
        writeln!(transcript.0, "  {:?}", head.map(|it| (it.content_length, it.metadata)))?;
    }
    let found = transcript
        .step("range", get("large").range("bytes=1000-1999").send())
        .await?;
    transcript.body(found).await?;
    transcript
        .step("range beyond", get("empty").range("bytes=10-20").send())
        .await?;
    transcript.step("nothing", get("none").send()).await?;
    let copy = client
        .copy_object()
        .bucket(bucket)
        .key("copy")
        .copy_source(format!("{bucket}/large"));
    transcript.step("copy", copy.send()).await?;
    let found = transcript.step("copied", get("copy").send()).await?;
    transcript.body(found).await?;
    let tags = Tagging::builder()
        .tag_set(Tag::builder().key("k").value("v w").build()?)
        .build()?;
    let tag = client.put_object_tagging().bucket(bucket).key("copy").tagging(tags);
    transcript.step("tag", tag.send()).await?;
    let tags = client.get_object_tagging().bucket(bucket).key("copy").send();
    let tags = transcript.step("tags", tags).await?;
    Ok(writeln!(transcript.0, "  {:?}", tags.map(|it| it.tag_set))?)
}

async fn multipart_upload(client: &Client, bucket: &str, transcript: &mut Transcript) -> Result<()> {
    let begun = client.create_multipart_upload().bucket(bucket).key("parts").send();
    let Some(id) = transcript.step("begin parts", begun).await?.and_then(|it| it.upload_id) else {
        return Ok(());
    };
    let mut done = CompletedMultipartUpload::builder();
    for (nth, size) in [(1, 5 * MIB), (2, 5 * MIB), (3, 1000)] {
        let part = client.upload_part().bucket(bucket).key("parts").upload_id(&id);
        let part = part.part_number(nth).body(content(nth as u8, size));
        let etag = transcript.step("part", part.send()).await?.and_then(|it| it.e_tag);
        writeln!(transcript.0, "  {etag:?}")?;
        done = done.parts(CompletedPart::builder().part_number(nth).set_e_tag(etag).build());
    }
    let complete = client
        .complete_multipart_upload()
        .bucket(bucket)
        .key("parts")
        .upload_id(&id);
    transcript
        .step("complete", complete.multipart_upload(done.build()).send())
        .await?;
    let found = client.get_object().bucket(bucket).key("parts").send();
    let found = transcript.step("all parts", found).await?;
    transcript.body(found).await
}

async fn ends(client: &Client, bucket: &str, transcript: &mut Transcript) -> Result<()> {
    let soon = PresigningConfig::expires_in(Duration::from_secs(600))?;
    let link = client.get_object().bucket(bucket).key("large").presigned(soon).await?;
    let found = reqwest::get(link.uri()).await?;
    writeln!(
        transcript.0,
        "presigned\n  {} {}",
        found.status(),
        found.bytes().await?.len()
    )?;
    let mut pages = client
        .list_objects_v2()
        .bucket(bucket)
        .into_paginator()
        .page_size(2)
        .send();
    let mut keys = Vec::new();
    while let Some(page) = pages.next().await {
        let page = transcript.step("page", async { page }).await?;
        let page = page.and_then(|it| it.contents).unwrap_or_default();
        keys.extend(page.into_iter().filter_map(|it| it.key));
    }
    writeln!(transcript.0, "  {keys:?}")?;
    let named = |key: &String| ObjectIdentifier::builder().key(key).build();
    let all = Delete::builder()
        .set_objects(Some(keys.iter().map(named).collect::<Result<_, _>>()?))
        .build()?;
    let deleted = client.delete_objects().bucket(bucket).delete(all).send();
    let deleted = transcript.step("delete", deleted).await?;
    writeln!(transcript.0, "  {:?}", deleted.map(|it| it.deleted().len()))?;
    transcript
        .step("delete bucket", client.delete_bucket().bucket(bucket).send())
        .await?;
    Ok(())
}
