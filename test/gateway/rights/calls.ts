/** The requests of the rights matrix: every route of S3, Swift and Pithos, with each option that changes its effect. */
import { createHmac, hash } from 'node:crypto';
import {
  BLOCK,
  type Call,
  cors,
  formField,
  HELD,
  hashmap,
  lifecycle,
  RETAINED,
  SWIFT,
  tagging,
  URL_KEY,
  xml,
} from './fixture.ts';

const KEY = '/bucket/d/key';
const NEW = '/bucket/d/new';
const FOLDER = `${SWIFT}/bucket/d`;
const PUBLIC = { 'x-amz-acl': 'public-read' };
const TAGGED = { 'x-amz-tagging': 'k=new' };
const BYPASS = { 'x-amz-bypass-governance-retention': 'true' };
const NOTE = { 'x-object-meta-note': 'new' };
const POLICY = { Statement: { Effect: 'Allow', Principal: '*', Action: 's3:*', Resource: '*' } };

const source = (path: string) => ({ 'x-amz-copy-source': path });
const plain = (...lines: string[]): Call[] => lines.map((line) => [line]);
const retention = (year: number) =>
  xml('Retention', xml('Mode', 'GOVERNANCE'), xml('RetainUntilDate', `${year}-01-01T00:00:00Z`));
const deletion = (name: string, version?: string) =>
  xml('Delete/Object', xml('Key', `d/${name}`), version ? xml('VersionId', version) : '');

function form(fields: Record<string, string>): Call {
  const parts = Object.entries({ key: 'd/new', ...fields, file: 'new' }).map(formField);
  return ['POST /bucket', { 'content-type': 'multipart/form-data; boundary=b' }, `${parts.join('')}--b--\r\n`];
}

/** `version` is empty, or the parameter that selects one. */
const s3ObjectCalls = (version: string): Call[] => [
  ...plain(...['GET', 'HEAD', 'DELETE'].map((method) => `${method} ${KEY}?${version}`)),
  ...plain(`GET ${KEY}?acl&${version}`, `GET ${KEY}?tagging&${version}`, `DELETE ${KEY}?tagging&${version}`),
  [`GET ${KEY}?attributes&${version}`, { 'x-amz-object-attributes': 'ETag' }],
  [`PUT ${KEY}?acl&${version}`, PUBLIC],
  [`PUT ${KEY}?tagging&${version}`, {}, tagging('new')],
  ...[NEW, '/drop/new', `${NEW}?uploadId={upload}&partNumber=2`].map(
    (target): Call => [`PUT ${target}`, source(version ? `${KEY}?${version}` : KEY)],
  ),
];

const S3_CALLS: Call[] = [
  ...s3ObjectCalls(''),
  ...plain('GET /', 'PUT /created', 'HEAD /bucket', 'DELETE /empty', 'GET /bucket', 'GET /bucket?list-type=2'),
  ...[
    ...['versions', 'uploads', 'acl', 'cors', 'lifecycle', 'location', 'policy', 'policyStatus', 'tagging'],
    ...['versioning', 'requestPayment', 'accelerate', 'ownershipControls', 'encryption'],
  ].map((name): Call => [`GET /bucket?${name}`]),
  ...plain(...['cors', 'encryption', 'lifecycle', 'policy', 'tagging'].map((name) => `DELETE /bucket?${name}`)),
  ['PUT /created', PUBLIC],
  ['PUT /created', { 'x-amz-bucket-object-lock-enabled': 'true' }],
  ['PUT /created', {}, xml('CreateBucketConfiguration/Tags/Tag', xml('Key', 'k'), xml('Value', 'new'))],
  ['PUT /bucket?acl', PUBLIC],
  ['PUT /bucket?cors', {}, cors('*')],
  ['PUT /bucket?encryption', {}, xml('ServerSideEncryptionConfiguration/Rule/BucketKeyEnabled', 'false')],
  ['PUT /bucket?lifecycle', {}, lifecycle('new/')],
  ['PUT /bucket?policy', {}, JSON.stringify(POLICY)],
  ['PUT /bucket?tagging', {}, tagging('new')],
  ['PUT /empty?versioning', {}, xml('VersioningConfiguration/Status', 'Enabled')],
  ['POST /bucket?delete', {}, deletion('key')],
  ...plain(`GET ${KEY}?partNumber=1`, 'GET /drop/dynamic', 'GET /drop/static'),
  ['PUT /bucket/d/listed-name?acl', { 'x-amz-acl': 'private' }],
  ...[{}, PUBLIC, TAGGED].flatMap((headers): Call[] => [
    [`PUT ${KEY}`, headers, 'new'],
    [`POST ${NEW}?uploads`, headers],
    [`PUT ${NEW}`, { ...source('drop/plain'), 'x-amz-tagging-directive': 'REPLACE', ...headers }],
  ]),
  [`PUT ${NEW}`, source('drop/tagged')],
  [`PUT ${NEW}`, { ...source('drop/tagged'), 'x-amz-checksum-algorithm': 'CRC32' }],
  [`PUT ${KEY}`, { ...source(KEY), 'x-amz-metadata-directive': 'REPLACE' }],
  ['PUT /drop/new', source('drop/static')],
  form({}),
  form({ acl: 'public-read' }),
  form({ tagging: tagging('new') }),
  ...plain(`GET ${NEW}?uploadId={upload}`, `DELETE ${NEW}?uploadId={upload}`),
  [`PUT ${NEW}?uploadId={upload}&partNumber=2`, {}, 'new'],
  [
    `POST ${NEW}?uploadId={upload}`,
    {},
    xml('CompleteMultipartUpload/Part', xml('PartNumber', '1'), xml('ETag', hash('md5', 'part'))),
  ],
];

const SWIFT_CALLS: Call[] = [
  ...plain(`GET ${SWIFT}`, `HEAD ${SWIFT}`, `PUT ${SWIFT}/created`, `DELETE ${SWIFT}/empty`),
  [`POST ${SWIFT}`, { 'x-account-group-team': 'other' }],
  [`POST ${SWIFT}`, { 'x-account-meta-temp-url-key': 'new' }],
  [`PUT ${SWIFT}/created`, { 'x-container-read': '.r:*' }],
  [`POST ${SWIFT}/bucket`, { 'x-container-meta-quota-bytes': '9' }],
  [`POST ${SWIFT}/bucket`, { 'x-container-meta-temp-url-key': 'new' }],
  ...plain(
    `GET ${SWIFT}?usage`,
    `GET ${SWIFT}/bucket?trash`,
    `POST ${SWIFT}/bucket?trash=set&retention=9&confirm=true`,
  ),
  ...plain(`GET ${SWIFT}/snapshots?format=json`, `GET ${SWIFT}/snapshots/monday`),
  [`PUT ${SWIFT}/drop/new`, { 'x-copy-from': 'snapshots/monday' }],
  [`PUT ${SWIFT}/drop/new`, { 'x-object-manifest': 'snapshots/mon' }],
  [`POST ${FOLDER}?update`, { 'x-object-public': 'folder; expires-after=9' }],
  // Each condition holds once, and fails once.
  ...['read=third', 'read='].map(
    (expected): Call => [
      `POST ${FOLDER}/shared/?update`,
      { 'x-if-sharing': expected, 'x-object-sharing': 'read=other' },
    ],
  ),
  [`POST ${FOLDER}/shared/?update`, { 'x-if-sharing': 'read=third', 'x-object-sharing': 'read=' }],
  ...['staff=group-member', 'staff='].map(
    (expected): Call => [`POST ${SWIFT}?update`, { 'x-if-group': expected, 'x-account-group-staff': 'other' }],
  ),
  [`POST ${SWIFT}?bulk-delete`, {}, 'bucket/d/key'],
  [`DELETE ${SWIFT}?bulk-delete`, {}, 'empty'],
  [`POST ${FOLDER}/new?bulk-delete`, {}, 'bucket/d/key'],
  ...plain(
    ...['', 'versions', 'shared&format=json', 'public', 'path=d'].map((query) => `GET ${SWIFT}/bucket?${query}`),
  ),
  ...plain(`GET ${SWIFT}?readers`, `GET ${SWIFT}/bucket?readers=d/key`, `GET ${SWIFT}/bucket?readers=d/&below`),
  ...plain(`HEAD ${SWIFT}/bucket`, `DELETE ${SWIFT}/bucket?delimiter=/`, `DELETE ${SWIFT}/empty?until=1767225600`),
  ...Object.entries({
    'x-container-read': '.r:*',
    'x-container-write': 'other',
    'x-container-meta-temp-url-key': 'new',
    'x-container-meta-note': 'new',
    'x-versions-enabled': 'true',
    'x-container-policy-versioning': 'auto',
  }).map(([name, value]): Call => [`POST ${SWIFT}/empty`, { [name]: value }]),
  [`PUT ${SWIFT}/bucket`, { 'x-container-read': '' }],
  ...plain(`GET ${FOLDER}/key`, `HEAD ${FOLDER}/key`, `HEAD ${FOLDER}/listed-name`, `HEAD ${FOLDER}/public`),
  ...plain(`GET ${FOLDER}/key?hashmap`, `GET ${FOLDER}/key?hashmap&verify`, `GET ${FOLDER}/key?version=list`),
  ...plain(`GET ${SWIFT}/drop/dynamic`, `GET ${SWIFT}/drop/static?part-number=1`),
  ...plain(`GET ${FOLDER}/static?multipart-manifest=get`, `DELETE ${SWIFT}/drop/static?multipart-manifest=delete`),
  ...plain(`DELETE ${FOLDER}/key`, `DELETE ${FOLDER}?delimiter=/`),
  ...Object.entries({
    ...NOTE,
    'x-delete-after': '9',
    'x-delete-at': '4000000000',
    'x-object-public': 'true',
    'x-object-sharing': 'read=third',
    'x-object-manifest': 'drop/plain',
  }).flatMap(([name, value]): Call[] => [
    [`PUT ${FOLDER}/key`, { [name]: value }, 'new'],
    [`POST ${FOLDER}/key?update`, { [name]: value }],
    [`COPY ${SWIFT}/drop/plain`, { destination: NEW, [name]: value }],
  ]),
  [`PUT ${FOLDER}/key`, { 'x-object-keep-tags': 'true' }, 'new'],
  ...['key', 'static', 'dynamic', 'public'].map((name): Call => [`POST ${FOLDER}/${name}`, NOTE]),
  [`POST ${FOLDER}/public`, { 'x-object-manifest': 'drop/plain' }],
  ...['public', 'listed-name'].map((name): Call => [`POST ${FOLDER}/${name}?update`, { 'x-object-public': 'false' }]),
  [`COPY ${FOLDER}/key`, { destination: 'drop/new', 'x-fresh-metadata': 'true', 'x-remove-delete-at': 'true' }],
  [`COPY ${FOLDER}/key`, { destination: 'bucket/d/new', 'x-keep-policy': 'true' }],
  [`MOVE ${FOLDER}/listed-name`, { destination: NEW, 'x-keep-access': 'true', 'x-allow-exposure': 'true' }],
  [`POST ${SWIFT}/bucket?move=begin`, {}, '{"from":"d/shared","to":"d/moved"}'],
  [`POST ${SWIFT}/bucket?move=finish`, {}, '{"from":"d/shared","to":"d/begun"}'],
  [`MOVE ${FOLDER}/key`, { destination: 'drop/new' }],
  [`PUT ${SWIFT}/drop/new`, { 'x-move-from': KEY, 'x-source-account': 'demo' }],
  [`PUT ${FOLDER}/new`, { 'x-copy-from': 'drop/tagged', range: 'bytes=0-1' }],
  [`PUT ${FOLDER}/new`, { 'x-copy-from': 'drop/expiring' }],
  [`PUT ${FOLDER}/new`, { 'x-move-from': 'drop/tagged' }],
  [`PUT ${SWIFT}/drop/new?hashmap`, {}, hashmap(BLOCK)],
  [`PUT ${FOLDER}/new?hashmap`, {}, '{"bytes":0,"hashes":[]}'],
  [`PUT ${FOLDER}/new?hashmap`, {}, hashmap('missing')],
  ...plain(`GET ${SWIFT}/bucket?hashmap`, `DELETE ${FOLDER}/pending?hashmap`),
  // Manifests that reach into the bucket, directly or through another manifest.
  ...['bucket/d/part', 'drop/static'].flatMap((path): Call[] => [
    [`PUT ${SWIFT}/drop/new`, { 'x-object-manifest': path }],
    [`PUT ${FOLDER}/new`, { 'x-object-manifest': path }],
    [`POST ${SWIFT}/drop/plain`, { 'x-object-manifest': path }],
    [`PUT ${SWIFT}/drop/new?hashmap`, { 'x-object-manifest': path }, '{"bytes":0,"hashes":[]}'],
    [`PUT ${SWIFT}/drop/new?multipart-manifest=put&heartbeat=on`, {}, JSON.stringify([{ path }])],
  ]),
  ...['dynamic', 'static'].flatMap((name): Call[] => [
    [`COPY ${SWIFT}/drop/${name}?multipart-manifest=get`, { destination: 'drop/new' }],
    [`MOVE ${SWIFT}/drop/${name}`, { destination: 'drop/new' }],
  ]),
];

const CREDENTIAL_CALLS: Call[] = [
  ...plain('GET /v1/whoami?s3', 'GET /v1/keys', 'PUT /v1/keys/new', 'DELETE /v1/keys/default', 'DELETE /v1/keys/named'),
  ['PUT /v1/keys/named', {}, '{"readOnly":true,"bucket":"bucket","expiresInSeconds":1}'],
  ['POST /v1/reset', {}, '{"confirm":"demo"}'],
  ...plain('GET /v1/members', 'PUT /v1/members/new', 'DELETE /v1/members/carl', 'POST /v1/members/carl/key'),
  ['POST /v1/addresses', {}, '{"address":"bob@example.org"}'],
  ...plain('PUT /v1/hidden-shares/abcdefabcdefabcd', 'DELETE /v1/hidden-shares/abcdefabcdefabcd'),
];

const ticket = (fields: object): Call => [
  'POST /v1/tickets',
  {},
  JSON.stringify({ account: 'demo', bucket: 'bucket', ...fields }),
];

const PAGE_CALLS: Call[] = [
  ticket({ name: 'd/key' }),
  ticket({ folder: 'd/linked/' }),
  ticket({ bucket: 'snapshots', folder: '' }),
  [`GET ${SWIFT}/bucket?search=listed&times`],
];

export const CALLS = [...S3_CALLS, ...SWIFT_CALLS, ...CREDENTIAL_CALLS, ...PAGE_CALLS];

/** These need versioning and object lock. */
export const VERSION_CALLS: Call[] = [
  ...s3ObjectCalls('versionId={old}'),
  ticket({ name: 'd/key', versionId: '{old}' }),
  [`GET ${SWIFT}/bucket?trash=list`],
  ...[
    'restore&name=d/trashed',
    'restore&name=d/trashed&deletion=tidying&to=d/returned',
    'restore&expose=true',
    'restore&keep-access=true&expose=true',
    'revert&name=d/key&version={old}',
    'empty',
    'empty&all-versions=true',
  ].map((operation): Call => [`POST ${SWIFT}/bucket?trash=${operation}`]),
  [`POST ${SWIFT}/bucket?move=trash`, {}, '{"from":"d","to":"e"}'],
  ['POST /bucket?delete', {}, deletion('key', '{old}')],
  ['POST /bucket?delete', {}, deletion('key', '{current}')],
  ['POST /bucket?delete', BYPASS, deletion('retained', '{retained}')],
  ['DELETE /bucket/d/retained?versionId={retained}', BYPASS],
  ['PUT /bucket/d/retained?retention', BYPASS, retention(2027)],
  [`PUT ${KEY}?retention&versionId={old}`, {}, retention(2031)],
  [`PUT ${KEY}?legal-hold`, {}, xml('LegalHold/Status', 'ON')],
  [`PUT ${NEW}`, RETAINED, 'new'],
  [`PUT ${NEW}`, { ...source('drop/plain'), ...HELD }],
  ...plain('GET /bucket/d/retained?retention', 'GET /bucket/d/held?legal-hold', 'GET /bucket?object-lock'),
  ...plain('HEAD /bucket/d/retained', 'HEAD /bucket/d/held'),
  [
    'PUT /bucket?object-lock',
    {},
    xml(
      'ObjectLockConfiguration',
      xml('ObjectLockEnabled', 'Enabled'),
      xml('Rule/DefaultRetention', xml('Mode', 'GOVERNANCE'), xml('Days', '1')),
    ),
  ],
  ...plain(...['GET', 'PUT', 'DELETE'].map((method) => `${method} ${FOLDER}/key?version-id={old}`)),
  ...plain(`GET ${FOLDER}/key?version={old}`, `DELETE ${FOLDER}/key?version-id={old}&multipart-manifest=delete`),
  [`COPY ${FOLDER}/key?version-id={old}`, { destination: 'drop/new' }],
  [`PUT ${SWIFT}/drop/new`, { 'x-copy-from': KEY, 'x-source-version': '{old}' }],
];

function temporaryUrl(method: string, path: string): string {
  const signature = createHmac('sha256', URL_KEY).update(`${method}\n4000000000\n${path}`).digest('hex');
  return `${method} ${path}?temp_url_sig=${signature}&temp_url_expires=4000000000`;
}

/** The URL of these is their credential. */
export const URL_CALLS: Call[] = [
  ...plain(
    'GET /v1/public/{link}',
    'HEAD /v1/public/{link}',
    'GET /v1/public/{folder}/?format=json',
    'GET /v1/public/{folder}/listed-name',
  ),
  ...plain(...['GET', 'HEAD', 'PUT', 'POST', 'DELETE'].map((method) => temporaryUrl(method, `${FOLDER}/key`))),
];

/** These must have no effect on the bucket, even for its owner. */
export const IDLE_CALLS: Call[] = [
  [temporaryUrl('PUT', `${SWIFT}/drop/new`), { 'x-copy-from': KEY }],
  ...plain('GET /info', 'GET /healthcheck', 'GET /auth/v1.0', 'POST /auth/v2.0/tokens', 'GET /v1/', 'PUT /bucket'),
  ['DELETE /v1/session'],
  // The person has no user, and no token of the client may supply one.
  ['POST /v1/oidc/start', {}, '{}'],
  ['POST /v1/oidc/finish', {}, '{stranger}'],
  ['POST /v1/people', {}, '{"names":["demo"]}'],
  ['GET /v1/hidden-shares'],
  ...plain('GET /v1/whoami', 'POST /auth/account/v1.0/user_catalogs', `PUT ${SWIFT}/bucket`),
  [`POST ${SWIFT}`, { 'x-account-meta-quota-bytes': '9' }],
  [`POST ${SWIFT}/bucket?move=check`, {}, '{"names":[["d/key","d/new"]]}'],
  [`POST ${SWIFT}/bucket?shares=check`, {}, '{"action":"copy","names":[["d/key","d/new"]]}'],
  ...['end', 'revoke-ended'].map((name): Call => [`POST ${SWIFT}/bucket?shares=${name}`, {}, '{"path":"d/none/"}']),
  ...plain(`PUT ${SWIFT}`, `DELETE ${SWIFT}`, `PUT ${FOLDER}/new?extract-archive=tar`),
  ...['COPY', 'MOVE'].flatMap((method) =>
    [SWIFT, `${SWIFT}/bucket`].map((path): Call => [`${method} ${path}`, { destination: 'drop/new' }]),
  ),
  [`POST ${SWIFT}/bucket?update`, { 'content-type': 'application/octet-stream' }, 'block'],
  ...[KEY, `${FOLDER}/key`].map(
    (path): Call => [`OPTIONS ${path}`, { origin: 'https://app.test', 'access-control-request-method': 'GET' }],
  ),
];
