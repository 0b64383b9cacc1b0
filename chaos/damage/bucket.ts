/** S3 requests to the cluster. Each change adds probes: requests whose outcome must stay the same from then on. */
import { hash } from 'node:crypto';
import { Violation } from '../checkers/checker.ts';
import { completion, elementsOf, md5 } from '../process/s3-requests.ts';
import type { S3Call, SwiftResponse } from '../sim/model/cluster/gateway.ts';
import { type Client, fingerprint } from './client.ts';

export const BUCKET = 'vault';

const TAGS = '<Tagging><TagSet><Tag><Key>team</Key><Value>blue</Value></Tag></TagSet></Tagging>';
/** These origins fill a page, so the policy is not in the page of the parts. */
const ORIGINS = Array.from({ length: 200 }, (_, number) => `https://${number}.${'o'.repeat(170)}.test`);
const CONFIGURATIONS = {
  cors: `<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod>
    ${ORIGINS.map((origin) => `<AllowedOrigin>${origin}</AllowedOrigin>`).join('')}</CORSRule></CORSConfiguration>`,
  lifecycle: `<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter></Filter>
    <Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>`,
  tagging: TAGS,
};
const LOCKS = {
  retention: '<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>2090-01-01T00:00:00Z</RetainUntilDate></Retention>',
  'legal-hold': '<LegalHold><Status>ON</Status></LegalHold>',
};

/** An error document has a request id, so only its code counts. */
export function outcomeOf({ status, body }: SwiftResponse): string {
  return `${status} ${status < 300 ? fingerprint(body) : elementsOf(body, 'Code')}`;
}

const contentOf = (value: number) => Buffer.alloc(1024, value);

async function send({ cluster }: Client, call: S3Call, status = 200): Promise<SwiftResponse> {
  const response = await cluster.until(cluster.node.gateway.requestS3(call));
  if (response.status === status) return response;
  throw new Error(`${call.method} ${call.path} has the status ${response.status}, not ${status}: ${response.body}`);
}

function put(client: Client, path: string, content: string | Buffer, status?: number): Promise<SwiftResponse> {
  const body = Buffer.from(content);
  return send(client, { method: 'PUT', path, body, headers: { 'content-md5': hash('md5', body, 'base64') } }, status);
}

const describe = ({ method, path, isAnonymous }: S3Call) => `${isAnonymous ? 'anonymous ' : ''}${method} ${path}`;

async function probe(client: Client, call: S3Call, status?: number): Promise<SwiftResponse> {
  const response = await send(client, call, status);
  client.contents.probes.set(describe(call), { call, outcome: outcomeOf(response) });
  return response;
}

async function putAndProbe(client: Client, path: string, document: string, status?: number): Promise<void> {
  await put(client, path, document, status);
  await probe(client, { method: 'GET', path });
}

export async function create(client: Client, bucket = BUCKET): Promise<void> {
  await send(client, { method: 'PUT', path: `/${bucket}`, headers: { 'x-amz-bucket-object-lock-enabled': 'true' } });
  await probe(client, { method: 'GET', path: `/${bucket}?object-lock` });
}

/** Returns the version id. */
export async function upload(client: Client, name: string, value: number, bucket = BUCKET): Promise<string> {
  return String((await put(client, `/${bucket}/${name}`, contentOf(value))).headers['x-amz-version-id']);
}

export async function configure(client: Client): Promise<void> {
  for (const [kind, document] of Object.entries(CONFIGURATIONS))
    await putAndProbe(client, `/${BUCKET}?${kind}`, document, kind === 'tagging' ? 204 : 200);
}

/** Lets every client read all objects but `name`. An anonymous request also needs the bucket's claim. */
export async function deny(client: Client, name: string, bucket = BUCKET): Promise<void> {
  const statement = (Effect: string, key: string) => ({
    Effect,
    Principal: '*',
    Action: 's3:GetObject',
    Resource: `arn:aws:s3:::${bucket}/${key}`,
  });
  const policy = { Version: '2012-10-17', Statement: [statement('Allow', '*'), statement('Deny', name)] };
  await putAndProbe(client, `/${bucket}?policy`, JSON.stringify(policy), 204);
  for (const isAnonymous of [false, true])
    await probe(client, { method: 'GET', path: `/${bucket}/${name}`, isAnonymous }, 403);
}

export async function tag(client: Client, name: string): Promise<void> {
  await putAndProbe(client, `/${BUCKET}/${name}?tagging`, TAGS);
  await probe(client, { method: 'GET', path: `/${BUCKET}/${name}`, isAnonymous: true });
}

/** The locked version becomes an old one, whose record is in another page than that of the current version. */
export async function lock(client: Client, name: string, kind: keyof typeof LOCKS): Promise<void> {
  const path = `/${BUCKET}/${name}?versionId=${await upload(client, name, 83)}`;
  await putAndProbe(client, `${path}&${kind}`, LOCKS[kind]);
  await upload(client, name, 84);
  await probe(client, { method: 'DELETE', path }, 403);
}

/** Begins the upload if `name` has none. */
export async function addPart(client: Client, name: string, number: number, value: number): Promise<void> {
  const { uploads } = client.contents;
  if (!uploads.has(name)) {
    const { body } = await send(client, { method: 'POST', path: `/${BUCKET}/${name}?uploads` });
    uploads.set(name, `/${BUCKET}/${name}?uploadId=${encodeURIComponent(elementsOf(body, 'UploadId')[0]!)}`);
  }
  await put(client, `${uploads.get(name)}&partNumber=${number}`, contentOf(value));
  for (const path of [uploads.get(name)!, `/${BUCKET}?uploads`]) await probe(client, { method: 'GET', path });
}

/** Completes the upload with one part, because all but the last must be large. */
export async function complete(client: Client, name: string, number: number, value: number): Promise<void> {
  const { uploads, probes } = client.contents;
  const path = uploads.get(name)!;
  await send(client, { method: 'POST', path, body: completion([md5(contentOf(value))], number) });
  uploads.delete(name);
  probes.delete(describe({ method: 'GET', path }));
  const { body } = await probe(client, { method: 'GET', path: `/${BUCKET}/${name}?partNumber=1` }, 206);
  if (!body.equals(contentOf(value)))
    throw new Violation('intact-after-repair', `the completed object ${name} differs from its part`);
}
