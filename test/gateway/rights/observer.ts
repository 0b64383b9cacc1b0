/**
 * Finds what a request has read and changed, from its response and from the object index. An effect has the name of the
 * permission that it needs in S3. `owner` is the role, and `A|B` needs either. The other lower-case names are in
 * `ROLE_EFFECTS` and `USER_EFFECTS`. No code of the authorization takes part.
 */
import { hash } from 'node:crypto';
import { isDeepStrictEqual as isSame } from 'node:util';
import type { TableEntry } from '../../../src/mapper/index.ts';
import { accountOf, containerOf } from '../../../src/objects/codec.ts';
import type { ContainerRecord, Metadata, ObjectRecord } from '../../../src/objects/index.ts';
import { uploadOf } from '../../../src/objects/multipart/records.ts';
import { objectOf } from '../../../src/objects/object-codec.ts';
import { pendingOf } from '../../../src/objects/pending/records.ts';
import { sharedPathOf } from '../../../src/objects/sharing/records.ts';
import { type Call, type Caller, type Fixture, SWIFT } from './fixture.ts';

const [CURRENT, OLD] = ['current', 'old'].map((age) => hash('md5', `${age}-content`));

/** These need an account admin. Unlike `owner`, they manage no access and no settings. */
export const ROLE_EFFECTS = ['list-buckets', 'create-bucket', 'read-snapshot'];
/** Every user has these: on their own keys, and on the one with the name `named`. */
export const USER_EFFECTS = ['own-keys', 'revoke-named'];

const DISCLOSURES = Object.entries({
  GetObject: new RegExp(`current-content|"etag":"\\W*${CURRENT}|"/bucket/d/part"|AttributesResponse.*${CURRENT}`),
  GetObjectVersion: new RegExp(`old-content|"etag":"\\W*${OLD}|AttributesResponse.*${OLD}`),
  GetObjectAttributes: new RegExp(`AttributesResponse.*${CURRENT}`),
  GetObjectVersionAttributes: new RegExp(`AttributesResponse.*${OLD}`),
  GetObjectTagging: /current-tag|tagging-count/,
  GetObjectVersionTagging: /old-tag/,
  GetObjectAcl: /^GET \S+key\?acl&\s.*<Grant>|x.object.(public|sharing)"/s,
  GetObjectVersionAcl: /^GET \S+key\?acl&version.*<Grant>/s,
  GetObjectRetention: /2030-01-01/,
  GetObjectLegalHold: /[">]ON["<]/,
  ListBucket: /^(?!\S+ \S+versions).*?\n.*(?<!bucket\/)d\/listed-name|x-amz-bucket-region|"listed-name"/s,
  ListBucketVersions: /<IsLatest>|is_latest|"versions":|"deletedAt"/,
  ListBucketMultipartUploads: /<ListMultipartUploadsResult|charged_bytes/,
  ListMultipartUploadParts: /<ListPartsResult/,
  GetBucketAcl: /^GET \/bucket\?acl.*<Grant>|named-reader|bucket-key/s,
  GetBucketCORS: /<CORSRule>/,
  GetBucketLocation: /<LocationConstraint/,
  GetBucketObjectLockConfiguration: /<ObjectLockEnabled>/,
  GetBucketOwnershipControls: /OwnershipControlsNotFound/,
  GetBucketPolicy: /"Statement"|shared-by-policy/,
  GetBucketPolicyStatus: /<IsPublic>|public-by-policy/,
  GetBucketRequestPayment: /<Payer>/,
  GetBucketTagging: /bucket-tag/,
  GetBucketVersioning: /<VersioningConfiguration/,
  GetAccelerateConfiguration: /<AccelerateConfiguration/,
  GetEncryptionConfiguration: /<SSEAlgorithm>/,
  // It stores nothing, so its only effect is the response without an error.
  PutEncryptionConfiguration: /^(PUT|DELETE) \S+\?encryption\n(?!.*<Error>)/s,
  GetLifecycleConfiguration: /<LifecycleConfiguration|"lifecycleRules"/,
  owner: /account-key|group-member|"denied":/,
  'list-buckets': /<Name>empty<|"empty"|^empty$|container-count":[2-9]/m,
  'read-snapshot': /of monday|snapshot-1/,
  'own-keys': /^GET \/v1\/(keys.*"default"|whoami.*secretKey)/s,
  'new-session': /^POST \/v1\/oidc.*"token"/s,
});

/** Whether such a condition holds discloses the value that it names. */
const CONDITIONS = Object.entries({ 'x-if-sharing': 'GetObjectAcl', 'x-if-group': 'owner' });

const disclosedBy = (text: string): string[] => DISCLOSURES.flatMap(([name, shape]) => (shape.test(text) ? name : []));

interface Change {
  readonly kind: string;
  readonly names: readonly string[];
  before: TableEntry | null;
  after: TableEntry | null;
}

/** Sends the request, and restores the state afterwards. */
export async function observe(fixture: Fixture, caller: Caller, call: Call) {
  const initial = fixture.world.table.entries;
  const { status, headers, text } = await fixture.send(caller, call);
  const hasWritten = initial !== fixture.world.table.entries;
  const changes = changesBetween(initial, fixture.world.table.entries);
  const effects = new Set(disclosedBy(`${call[0]}\n${JSON.stringify(headers)}${text}`));
  for (const [header, effect] of CONDITIONS)
    if (call[1]?.[header] !== undefined && (status < 300 || status === 412)) effects.add(effect);
  for (const change of changes) for (const effect of effectsOf(change, changes)) effects.add(effect);
  for (const effect of versionEffects(changes)) effects.add(effect);
  for (const change of changes) for (const effect of await copiedBy(fixture, change)) effects.add(effect);
  for (const effect of fixture.credentialCalls.splice(0).flatMap(credentialEffects)) effects.add(effect);
  fixture.restore(initial);
  const changedBuckets = [...new Set(changes.flatMap(({ kind, names }) => ('coveup'.includes(kind) ? names[1]! : [])))];
  return { status, effects: [...effects].sort(), hasWritten, changedBuckets };
}

/** The members of another account are that account's own matter. */
function credentialEffects(call: string): string {
  if (call.startsWith('revokeKey named ')) return 'revoke-named';
  if (call.startsWith('signOut ')) return 'sign-out';
  return /^(createKey|revokeKey|hideShare) /.test(call) || !call.endsWith(' demo') ? 'own-keys' : 'owner';
}

function changesBetween(before: readonly TableEntry[], after: readonly TableEntry[]): Change[] {
  if (before === after) return [];
  const changes = new Map<string, Change>();
  const [known, kept] = [new Set(before), new Set(after)];
  for (const entry of [...before, ...after].filter((each) => known.has(each) !== kept.has(each))) {
    const key = Buffer.from(entry.key).toString();
    const change = changes.get(key) ?? { kind: key[0]!, names: key.slice(1).split('\0'), before: null, after: null };
    changes.set(key, { ...change, [known.has(entry) ? 'before' : 'after']: entry });
  }
  return [...changes.values()].filter(({ names }) => names[0] === 'demo' && names.at(-1) !== '');
}

/** Records of other kinds derive from these. */
function* effectsOf({ kind, names, before, after }: Change, all: readonly Change[]): Generator<string> {
  if (names[1] === 'drop') return;
  const object = all.find((other) => other.kind === 'o' && isSame(other.names, names.slice(0, 3)));
  if (kind === 'a' && !isSame(accountOf(before)?.headers, accountOf(after)?.headers)) yield 'owner';
  if (kind === 'a' && !isSame(accountOf(before)?.quota, accountOf(after)?.quota)) yield 'superuser';
  if (kind === 'c') yield* containerEffects(containerOf(before), containerOf(after));
  if (kind === 'e' && after !== null) yield 'PutObject';
  if (kind === 'i') yield pendingOf(after)?.state === 'open' ? 'PutObject' : 'AbortMultipartUpload';
  if (kind === 'u' && after === null && object === undefined) yield 'AbortMultipartUpload';
  if (kind === 'u' && before === null) yield* ['PutObject', ...settings(uploadOf(after)!.settings.metadata)];
  if (kind !== 'p' || object?.after === null) return;
  const path = sharedPathOf(after);
  yield* path?.link || path?.grants.length ? ['PutObjectAcl', 'owner'] : ['PutObjectAcl|owner'];
}

const CONFIGURATIONS = { cors: 'PutBucketCORS', lifecycle: 'PutLifecycleConfiguration', tags: 'PutBucketTagging' };

function* containerEffects(before: Partial<ContainerRecord> | null, after: ContainerRecord | null): Generator<string> {
  if (after === null) return yield 'DeleteBucket';
  // A new bucket has no policy, so its settings need only the role.
  if (before === null) return yield containerEffects({}, after).next().done ? 'create-bucket' : 'owner';
  if (before.versioning !== after.versioning) yield 'PutBucketVersioning';
  if (!isSame(before.lock, after.lock)) yield 'PutBucketObjectLockConfiguration';
  const [was, is] = [before.configurations ?? {}, after.configurations ?? {}];
  if (was.policy !== is.policy) yield is.policy ? 'PutBucketPolicy' : 'DeleteBucketPolicy';
  if (was.lifecycleTrash !== is.lifecycleTrash) yield* ['PutLifecycleConfiguration', 'owner'];
  for (const kind of ['cors', 'lifecycle', 'tags'] as const) if (was[kind] !== is[kind]) yield CONFIGURATIONS[kind];
  for (const name of Object.keys({ ...before.headers, ...after.headers })) {
    const value = after.headers[name];
    if (value === before.headers?.[name]) continue;
    if (/read|write|acl|url-key/.test(name)) yield value ? 'PutBucketAcl' : 'PutBucketAcl|owner';
    else yield 'owner';
    if (value === '.r:*') yield 'PutObjectAcl';
  }
}

const contentOf = (record: ObjectRecord | null) => record && (record.headers['x-object-manifest'] ?? record.etag);

/** A version moves between the keys of current objects and of old versions, so its number identifies it. */
function* versionEffects(changes: readonly Change[]): Generator<string> {
  const records = changes.filter(({ kind, names }) => 'ov'.includes(kind) && names[1] === 'bucket');
  const versionsAt = (time: 'before' | 'after') =>
    records.flatMap((change) => {
      const record = objectOf(change[time]);
      return record === null ? [] : { ...record, name: change.names[2], isOld: change.kind === 'v' };
    });
  const [before, after] = [versionsAt('before'), versionsAt('after')];
  for (const was of before.filter(({ version }) => !after.some((each) => each.version === version))) {
    if (was.isVersioned) yield 'DeleteObjectVersion';
    else if (!after.some(({ name }) => name === was.name)) yield 'DeleteObject';
    if (was.attributes?.retention) yield 'BypassGovernanceRetention';
  }
  for (const is of after) {
    const was = before.find(({ version }) => version === is.version);
    const previous = was ?? before.find(({ name, isOld }) => name === is.name && !isOld) ?? null;
    if (was === undefined) yield is.isMarker ? 'DeleteObject' : 'PutObject';
    else yield* changesInPlace(was, is, was.isOld ? 'Version' : '');
    // A setting that stays with the same content under the same name is not new.
    yield* settings(is, contentOf(previous) === contentOf(is) ? previous! : undefined, was?.isOld ? 'Version' : '');
  }
}

function* changesInPlace(was: ObjectRecord, is: ObjectRecord, infix: string): Generator<string> {
  if (!isSame([was.headers, was.contentType, was.deleteAt], [is.headers, is.contentType, is.deleteAt]))
    yield* was.isVersioned ? ['PutObject', 'DeleteObjectVersion'] : ['PutObject'];
  if (was.attributes?.tags && !is.attributes?.tags) yield `DeleteObject${infix}Tagging`;
  if (was.attributes?.isPublic && !is.attributes?.isPublic) yield `PutObject${infix}Acl|owner`;
  if (was.attributes?.hasLegalHold && !is.attributes?.hasLegalHold) yield 'PutObjectLegalHold';
  if ((was.attributes?.retention?.untilMs ?? 0) > (is.attributes?.retention?.untilMs ?? 0))
    yield 'BypassGovernanceRetention';
}

function* settings({ deleteAt, attributes = {} }: Metadata, previous?: Metadata, infix = ''): Generator<string> {
  const isNew = (name: keyof typeof attributes) =>
    attributes[name] && !isSame(attributes[name], previous?.attributes?.[name]);
  if (deleteAt && deleteAt !== previous?.deleteAt) yield 'DeleteObject';
  if (isNew('tags')) yield `PutObject${infix}Tagging`;
  if (isNew('isPublic')) yield `PutObject${infix}Acl`;
  if (isNew('retention')) yield 'PutObjectRetention';
  if (isNew('hasLegalHold')) yield 'PutObjectLegalHold';
}

/** What the owner now finds under another name, the writer has read: the owner may presign or publish that name. */
async function copiedBy(fixture: Fixture, { kind, names, before, after }: Change): Promise<string[]> {
  if (after === null || !'oe'.includes(kind)) return [];
  const [was, is] = [objectOf(before), objectOf(after)!];
  if (kind === 'e') return disclosedBy(`"etag":"${is.etag}`);
  const isUncovered = was !== null && is.version! < was.version!;
  if (isUncovered || contentOf(was) === contentOf(is)) return [];
  const tags = isSame(was?.attributes?.tags, is.attributes?.tags) ? '' : JSON.stringify(is.attributes?.tags);
  await fixture.setPolicy(null);
  const { status, text } = await fixture.send('anna', [`GET ${SWIFT}/${names[1]}/${names[2]}`]);
  // Without the policy, the writer of a manifest may not read the nested segments that it reaches in the bucket.
  if (status === 409) return ['GetObject'];
  if (status !== 200) throw new Error(`the owner gets ${status} for ${names.join('/')}`);
  return disclosedBy(`${text.slice(0, 100)} ${tags}`);
}
