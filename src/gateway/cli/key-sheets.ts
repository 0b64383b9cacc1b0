/** Keys as text, for the commands of both operators and tenants. */
import type { KeyView, S3KeysView } from '../../api/admin.ts';
import type { KeyDescription } from '../../base/index.ts';
import { sheet, table } from '../../terminal/output.ts';
import { quoted } from '../../terminal/text.ts';
import { displayTime } from '../../terminal/times.ts';

export const NO_GATEWAY = "none: objects.listen is not set in this node's node.toml";

type Credentials = Pick<KeyView, 'account' | 'user' | 'key' | 'authUrl' | 'filesUrl' | 's3'>;

export function keySheet(
  { account, user, key, authUrl, filesUrl, s3 }: Credentials,
  details: readonly [string, string][] = [],
): string {
  const credentials = sheet([
    ['user', `${account}:${user}`],
    ...details,
    ['key', key],
    ...(filesUrl === undefined ? [] : [['files page', filesUrl] as const]),
    ['auth URL', authUrl ?? NO_GATEWAY],
    ...s3Rows(s3),
  ]);
  if (authUrl === null) return credentials;
  const swiftSettings = exportLine({ ST_AUTH: authUrl, ST_USER: `${account}:${user}`, ST_KEY: key });
  return `${credentials}\n\n${[swiftSettings, ...s3Settings(s3)].join('\n')}`;
}

export const s3Rows = ({ accessKey, secretKey }: S3KeysView): [string, string][] => [
  ['S3 access key', accessKey],
  ['S3 secret key', secretKey],
];

/** Returns nothing without an endpoint, because a client would then send its requests to AWS. */
export function s3Settings({ endpoint, region, accessKey, secretKey }: S3KeysView): string[] {
  if (endpoint === null) return [];
  const keys = { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey };
  // boto3 reads only the second name of the region, and the JavaScript SDK only the first.
  return [exportLine({ ...keys, AWS_ENDPOINT_URL: endpoint, AWS_REGION: region, AWS_DEFAULT_REGION: region })];
}

function exportLine(variables: Readonly<Record<string, string>>): string {
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${quoted(value)}`);
  return `export ${assignments.join(' ')}`;
}

const accessOf = ({ readOnly, bucket, expiresAt }: KeyDescription) =>
  readOnly ? 'read-only' : bucket === null && expiresAt === null ? 'unrestricted' : 'read-write';

const expiryOf = ({ expiresAt, expired }: KeyDescription) =>
  displayTime(expiresAt ?? 'never') + (expired ? ' (expired)' : '');

export function restrictionRows(key: KeyDescription): [string, string][] {
  return [
    ['key name', key.name],
    ['key scope', accessOf(key) + (key.bucket === null ? '' : `, only bucket ${key.bucket}`)],
    ['expires', expiryOf(key)],
  ];
}

export function keyTable(keys: readonly (KeyDescription & { current?: boolean })[]): string {
  const rows = keys.map((key) => [
    key.current ? `${key.name} (current)` : key.name,
    accessOf(key),
    key.bucket ?? '-',
    displayTime(key.createdAt),
    expiryOf(key),
  ]);
  return table(['NAME', 'SCOPE', 'BUCKET', 'CREATED', 'EXPIRES'], rows, [], ['CREATED']);
}
