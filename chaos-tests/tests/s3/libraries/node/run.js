// What applications do with Amazon's own client for JavaScript; prints whatever they get.
const { createHash } = require("crypto");
const { Readable } = require("stream");
const s3 = require("@aws-sdk/client-s3");
const { Upload } = require("@aws-sdk/lib-storage");

process.env.AWS_EC2_METADATA_DISABLED = "true";
const [address, accessKeyId, secretAccessKey, Bucket] = process.argv.slice(2);
const MIB = 1 << 20;

async function step(name, action) {
  console.log(name);
  try {
    console.log(" ", JSON.stringify(await action()));
  } catch (error) {
    console.log("  error", error.name, error.$metadata && error.$metadata.httpStatusCode);
  }
}

const digest = async (answer) => {
  const hash = createHash("md5");
  let size = 0;
  for await (const part of answer.Body) {
    hash.update(part);
    size += part.length;
  }
  return [size, hash.digest("hex"), answer.ContentType, answer.Metadata];
};

(async () => {
  const client = new s3.S3Client({
    endpoint: `http://${address}`,
    region: "us-east-1",
    forcePathStyle: true,
    maxAttempts: 1,
    credentials: { accessKeyId, secretAccessKey },
  });
  const send = (command, input) => client.send(new s3[command]({ Bucket, ...input }));
  await step("create", async () => void (await send("CreateBucketCommand")));
  for (const size of [0, 10, 300000, 9 * MIB]) {
    const Key = `js/${size}`;
    await step(`put ${size}`, async () => (await send("PutObjectCommand", { Key, Body: Buffer.alloc(size, "ab"), Metadata: { a: "b" } })).ETag);
    await step("get", async () => digest(await send("GetObjectCommand", { Key })));
  }
  await step("stream", async () => {
    const Body = Readable.from((function* () { for (let n = 0; n < 13; n++) yield Buffer.alloc(MIB, n); })());
    return (await new Upload({ client, params: { Bucket, Key: "stream", Body }, partSize: 5 * MIB }).done()).ETag;
  });
  await step("get", async () => digest(await send("GetObjectCommand", { Key: "stream" })));
  await step("at once", async () => {
    const keys = [...Array(30).keys()].map((n) => `many/${n}`);
    await Promise.all(keys.map((Key) => send("PutObjectCommand", { Key, Body: Key })));
    const got = await Promise.all(keys.map(async (Key) => (await send("GetObjectCommand", { Key })).Body.transformToString()));
    return got.filter((text, n) => text === keys[n]).length;
  });
  await step("list", async () => (await send("ListObjectsV2Command", { Delimiter: "/" })).CommonPrefixes);
  await step("nothing", () => send("GetObjectCommand", { Key: "none" }));
  await step("only if new", () => send("PutObjectCommand", { Key: "stream", Body: "x", IfNoneMatch: "*" }));
  await step("delete", async () => {
    const { Contents } = await send("ListObjectsV2Command");
    const Objects = Contents.map(({ Key }) => ({ Key }));
    return (await send("DeleteObjectsCommand", { Delete: { Objects } })).Deleted.length;
  });
  await step("delete bucket", async () => void (await send("DeleteBucketCommand")));
})();
