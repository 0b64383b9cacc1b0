/** The signatures and bodies of S3 requests. */
import assert from 'node:assert/strict';
import { createHmac, hash } from 'node:crypto';
import { narrowPolicy } from '../../../src/backup/objects/later/settings.ts';
import { collect } from '../../../src/base/index.ts';
import { hmacKey } from '../../../src/gateway/s3/auth/hmac.ts';
import { ALGORITHM, ChunkSignatures, headerSignatureV4 } from '../../../src/gateway/s3/auth/signature-v4.ts';
import { openBody } from '../../../src/gateway/s3/body/body.ts';
import { CHECKSUM_ALGORITHMS, checksumHeader, createChecksum } from '../../../src/gateway/s3/body/checksums.ts';
import { checkRule } from '../../../src/gateway/s3/buckets/encryption.ts';
import { parseCors } from '../../../src/gateway/s3/cors-rules.ts';
import { S3Error } from '../../../src/gateway/s3/errors.ts';
import { enforcePolicy, parsePolicy as parseFormPolicy } from '../../../src/gateway/s3/forms/policy.ts';
import { parseLifecycle, renderLifecycle } from '../../../src/gateway/s3/lifecycle-xml.ts';
import { parsePartList } from '../../../src/gateway/s3/multipart/parameters.ts';
import { parseTagging } from '../../../src/gateway/s3/tags.ts';
import { parseXml, type XmlElement } from '../../../src/gateway/s3/xml-input.ts';
import { DECLARATION, renderXml, type XmlTree } from '../../../src/gateway/s3/xml-output.ts';
import { adaptPolicy } from '../../../src/objects/backup/policies.ts';
import { parsePolicy } from '../../../src/objects/policy/parse.ts';
import { hasStatement, isPublicPolicy } from '../../../src/objects/policy/policy.ts';
import type { Mutator } from '../mutator.ts';
import { checkStream, mustSucceed } from '../oracle.ts';

const KEY = Buffer.alloc(32);
const SIGNED = { timestamp: '20260131T120000Z', scope: '20260131/region/s3/aws4_request', signature: '0'.repeat(64) };

/** Node's HMAC signs the request, because the gateway has an implementation and a key cache of its own. */
export function fuzzSignature(mutator: Mutator): void {
  const [secret, region] = [mutator.text('secret', 0.2), mutator.text('region', 0.2)];
  const [scope, value] = [SIGNED.scope.replace('region', () => region), mutator.pick(['a', 'a b'.repeat(999)])];
  const signed = { host: 'host', 'x-amz-date': SIGNED.timestamp, 'x-amz-meta-a': value };
  const names = Object.keys(signed).join(';');
  const lines = Object.entries(signed).map((entry) => entry.join(':'));
  const canonical = hash('sha256', ['GET', '/b/a', '', ...lines, '', names, hash('sha256', '')].join('\n'));
  const signature = [...scope.split('/'), `${ALGORITHM}\n${SIGNED.timestamp}\n${scope}\n${canonical}`]
    .reduce((key, text) => createHmac('sha256', key).update(text).digest(), Buffer.from(`AWS4${secret}`))
    .toString('hex');
  const parameters = `Credential=key/${scope}, SignedHeaders=${names}, Signature=${signature}`;
  const headers = { ...signed, 'x-amz-date': mutator.text(SIGNED.timestamp, 0.1), 'x-amz-meta-a': value };
  const [path, sent] = [mutator.text('/b/a', 0.1), mutator.text(parameters, 0.5)];
  const locations = [{ host: 'host', path: encodeURI(path.toWellFormed()) }];
  const request = { method: 'GET', headers, allHeaders: headers, locations, query: new Map(), repeated: [] };
  const { isSignedWith } = headerSignatureV4({ ...request, bucket: null }, sent, Date.UTC(2026, 0, 31, 12));
  assert(!isSignedWith(`${secret}x`));
  const isIntact = sent === parameters && path === '/b/a' && headers['x-amz-date'] === SIGNED.timestamp;
  if (!isSignedWith(secret)) {
    assert(!isIntact, 'a valid signature is accepted');
    throw new S3Error('SignatureDoesNotMatch');
  }
  assert(sent.includes(signature) && path === '/b/a');
}

export function fuzzChunks(mutator: Mutator): Promise<void> {
  const [isSigned, hasTrailer] = mutator.pick([
    [true, true],
    [true, false],
    [false, true],
  ]);
  let { signature } = SIGNED;
  const sign = (kind: string, ...contents: string[]) => {
    const lines = [`AWS4-HMAC-SHA256-${kind}`, SIGNED.timestamp, SIGNED.scope, signature];
    signature = createHmac('sha256', KEY)
      .update([...lines, ...contents.map((each) => hash('sha256', each))].join('\n'))
      .digest('hex');
    return signature;
  };
  const chunks = mutator.several(3, () => ''.padEnd(1 + mutator.below(200), 'data\r\n0\r\n'));
  const data = Buffer.from(chunks.join(''));
  const lines = [...chunks, ''].flatMap((chunk) => {
    const extension = isSigned ? `;chunk-signature=${sign('PAYLOAD', '', chunk)}` : '';
    return [mutator.number(chunk.length, 0.05).toString(16) + extension, ...(chunk === '' ? [] : [chunk])];
  });
  const algorithm = mutator.pick(CHECKSUM_ALGORITHMS);
  const checksum = createChecksum(algorithm);
  checksum.update(data);
  if (hasTrailer) lines.push(mutator.text(`${checksumHeader(algorithm)}:${checksum.digest()}`, 0.2));
  if (hasTrailer && isSigned) lines.push(`x-amz-trailer-signature:${sign('TRAILER', `${lines.at(-1)}\n`)}`);
  const payload = `STREAMING-${isSigned ? 'AWS4-HMAC-SHA256' : 'UNSIGNED'}-PAYLOAD${hasTrailer ? '-TRAILER' : ''}`;
  const headers = {
    'x-amz-content-sha256': mutator.text(payload, 0.03),
    ...(mutator.chance(0.7) && { 'x-amz-decoded-content-length': mutator.text(String(data.length), 0.1) }),
    ...(hasTrailer && { 'x-amz-trailer': mutator.text(checksumHeader(algorithm), 0.05) }),
  };
  const stream = mutator.bytes(Buffer.from(mutator.text(`${mutator.list(lines, 0.2).join('\r\n')}\r\n\r\n`, 0.4)), 0.2);
  return checkStream(mutator, stream, async (pieces) => {
    const request = { method: 'PUT', headers, allHeaders: headers, query: new Map() };
    const body = openBody(request, ReadableStream.from(pieces), () => new ChunkSignatures(hmacKey(KEY), SIGNED));
    const received = Buffer.concat(await collect(body.chunks));
    // A signature or a checksum covers each body, unless the damage has turned it into a plain one.
    if (headers['x-amz-content-sha256'] === payload) assert.deepEqual(received, data);
  });
}

const CONDITIONS = [
  { StringLike: { 'aws:Referer': ['https://*.example/?*', 'a*a*a*b'] }, Bool: { 'aws:SecureTransport': true } },
  {
    IpAddress: { 'aws:SourceIp': ['10.0.0.0/8', '2001:db8::/32'] },
    NotIpAddress: { 'aws:SourceIp': '::ffff:1.2.3.4' },
  },
  { StringNotEqualsIgnoreCaseIfExists: { 'aws:UserAgent': 'curl' }, Null: { 's3:ExistingObjectTag/k': 'false' } },
  undefined,
];

export function fuzzPolicy(mutator: Mutator): void {
  const Statement = mutator.several(2, () => ({
    Sid: 'label',
    Effect: mutator.pick(['Allow', 'Deny']),
    Principal: mutator.pick(['*', { AWS: ['acme', 'arn:aws:iam::acme:root', 'arn:aws:iam::acme:user/u'] }]),
    ...(mutator.chance(0.2)
      ? { Action: 's3:ListBucket', Resource: 'arn:aws:s3:::bucket', Condition: { StringEquals: { 's3:prefix': '' } } }
      : {
          Action: mutator.pick(['s3:GetObject', ['s3:GetObj?ct*', 's3:PutObjectTagging']]),
          Resource: mutator.pick(['*', ['arn:aws:s3:::bucket/a*/??.txt', 'arn:aws:s3:::buc*']]),
          Condition: mutator.pick(CONDITIONS),
        }),
  }));
  const text = mutator.json({ Version: '2012-10-17', Statement });
  // A restore compares the policies of two backups before it validates them.
  const other = JSON.stringify({ Version: '2012-10-17', Statement });
  const [before, later] = mutator.chance(0.5) ? [text, other] : [other, text];
  const narrowed = narrowPolicy(before, later, { grants: 0 } as never);
  parsePolicy(text, mutator.pick(['bucket', undefined]));
  mustSucceed(() => {
    const policy = parsePolicy(text);
    const name = mutator.text('a/bc.txt', 0.5).slice(0, 1024);
    const values = () =>
      mutator.chance(0.2) ? undefined : mutator.text(mutator.pick(['10.0.0.1', 'fe80::1%lo', 'true', 'aaa']), 0.5);
    for (const { effect, permissions, conditions } of policy.statements) {
      const permission = mutator.pick([...permissions]);
      hasStatement(policy, effect, { principals: ['acme'], permission, container: 'bucket', name, values });
      for (const { isMet } of conditions) assert.equal(typeof isMet(values()), 'boolean');
    }
    assert.notEqual(narrowed, null, 'a restore can compare valid policies');
    isPublicPolicy(policy);
    adaptPolicy(text, 'bucket', 'restored', () => mutator.chance(0.5));
  });
}

export function fuzzFormPolicy(mutator: Mutator): void {
  const conditions = [{ bucket: 'b' }, ['starts-with', '$Content-Type', 'image/'], ['content-length-range', 1, '9']];
  const json = mutator.json({ expiration: '2030-01-31T12:00:00Z', conditions });
  const policy = parseFormPolicy(Buffer.from(json).toString('base64'));
  assert(policy.minBytes >= 0 && policy.maxBytes >= 0);
  enforcePolicy(policy, new Map(Object.entries({ bucket: 'b', 'content-type': 'image/png' })), 0);
}

const Tag = { Key: 'a&b', Value: 'é' };
const Rule = [
  {
    ID: 'a',
    Status: 'Enabled',
    Filter: { And: { Prefix: 'p/', Tag, ObjectSizeLessThan: 9 } },
    Expiration: { Days: 1 },
  },
  { Status: 'Disabled', Expiration: { Date: '2030-01-31' }, NoncurrentVersionExpiration: { NoncurrentDays: 2 } },
];
const DOCUMENTS: [root: string, content: XmlTree, use: (element: XmlElement) => unknown][] = [
  ['LifecycleConfiguration', { Rule }, (element) => renderXml(renderLifecycle(parseLifecycle(element, () => 'id')))],
  ['CORSConfiguration', { CORSRule: { AllowedOrigin: '*', AllowedMethod: 'GET', MaxAgeSeconds: 9 } }, parseCors],
  [
    'Rule',
    {
      ApplyServerSideEncryptionByDefault: { SSEAlgorithm: 'AES256' },
      BucketKeyEnabled: true,
      BlockedEncryptionTypes: { EncryptionType: 'SSE-C' },
    },
    checkRule,
  ],
  ['Tagging', { TagSet: { Tag } }, (element) => parseTagging(element, 10)],
  ['CompleteMultipartUpload', { Part: { PartNumber: 1, ETag: '"e"', ChecksumCRC32: 'AAAAAA==' } }, parsePartList],
];

export function fuzzXml(mutator: Mutator): void {
  const [root, content, use] = mutator.pick(DOCUMENTS);
  const elements = renderXml(content).replace(/(?<=>)[^<]+/g, (text) => mutator.text(text, 0.1));
  const xml = `${DECLARATION}<${root} xmlns="urn:s3"><!-- c --><![CDATA[ ]]>${elements}</${root}>`;
  use(parseXml(mutator.bytes(Buffer.from(mutator.text(xml, 0.7)), 0.05), root));
}
