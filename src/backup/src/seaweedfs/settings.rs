//! Bucket settings, kept as the documents that S3 returns.

use std::collections::BTreeMap;

use crate::Result;
use crate::s3::Client;

/// Documents by the name of their subresource.
pub(super) type Settings = BTreeMap<String, String>;

/// In the order of restoring, each with text that occurs only in a document that configures something. Gateways return
/// empty documents for some unset subresources, and old ones return an object listing for those they do not know.
const SUBRESOURCES: [(&str, &str); 8] = [
    ("versioning", "<Status>"),
    ("object-lock", "<ObjectLockEnabled>"),
    ("encryption", "<SSEAlgorithm>"),
    ("cors", "<CORSRule>"),
    ("tagging", "<Tag>"),
    ("lifecycle", "<Rule>"),
    ("policy", "\"Statement\""),
    ("publicAccessBlock", "<PublicAccessBlockConfiguration"),
];

pub(super) async fn read(client: &Client, bucket: &str) -> Result<Settings> {
    let mut settings = Settings::new();
    for &(name, element) in &SUBRESOURCES {
        if let Some(document) = client.setting(bucket, name).await?
            && document.contains(element)
        {
            settings.insert(name.to_owned(), document);
        }
    }
    Ok(settings)
}

pub(super) async fn write(client: &Client, bucket: &str, settings: &Settings) -> Result<()> {
    for &(name, _) in &SUBRESOURCES {
        if let Some(document) = settings.get(name) {
            client.put_setting(bucket, name, document).await?;
        }
    }
    Ok(())
}

/// Makes the policy of bucket `from` refer to bucket `to`.
pub(super) fn rename(settings: &mut Settings, from: &str, to: &str) {
    if let Some(policy) = settings.get_mut("policy") {
        for end in ['"', '/'] {
            *policy = policy.replace(&format!("s3:::{from}{end}"), &format!("s3:::{to}{end}"));
        }
    }
}
